// The forms that write one message: edit a value, create a topic, publish.

import { explain, getRecord, hasStatus, isOfExpiry, Problem, send } from '../net/api.js'
import { ask, STAY } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import { beside, checkbox, field, pairs, submit } from '../ui/form.js'
import * as format from '../ui/format.js'
import { linesOf } from '../ui/message.js'
import { sideBySide } from '../ui/versions.js'
import { notify, WRITES } from '../ui/widgets.js'
import { asShown, doubtAbout, payloadOf } from './payload.js'

/** @import { Values } from '../ui/form.js' */
/** @typedef {Api['Record'] | null} Stored */

/** User properties that were instructions for one write. */
const OF_ONE_WRITE = ['timestamp', 'if-revision', 'if-absent', 'if-present']
const DECIMAL = /^-?\d+(\.\d+)?$/
const OVERWRITE = 'Overwrite with yours'
const KEEP = 'Keep this one'

/** @type {(record: Stored) => [string, string][]} a `timestamp` that is not a number is an ordinary property */
const lastingProperties = (record) =>
  (record?.user_properties ?? []).filter(
    ([name, value]) => !OF_ONE_WRITE.includes(name.replace(/^banyan-/, '')) || (name === 'timestamp' && !DECIMAL.test(value)),
  )

/** @type {(pair: [string, string]) => string} */
const lineOf = (pair) => pair.join('=').replaceAll('\r', '‹U+000D›').replaceAll('\n', '‹U+000A›')

/** @type {(text: string) => string} */
const withBreaks = (text) => text.replaceAll('‹U+000D›', '\r').replaceAll('‹U+000A›', '\n')

/** @type {(values: Values, shown: Stored) => [string, string][]} unchanged lines stay exact, also with `=` in a name */
function propertiesOf(values, shown) {
  const unused = lastingProperties(shown)
  return pairs(values, 'user_properties').map(([name, value]) => {
    const index = unused.findIndex((pair) => lineOf(pair) === `${name}=${value}`)
    return index < 0 ? [withBreaks(name), withBreaks(value)] : unused.splice(index, 1)[0]
  })
}

/**
 * The texts of the fields for `record`, with the line ends that a browser gives them.
 *
 * @param {Stored} record
 */
const textsOf = (record) => ({
  payload: asShown(record?.payload_base64 ?? record?.payload ?? ''),
  content_type: (record?.content_type ?? '').replace(/[\r\n]/g, ''),
  response_topic: (record?.response_topic ?? '').replace(/[\r\n]/g, ''),
  user_properties: lastingProperties(record).map(lineOf).join('\n'),
  qos: String(record?.qos ?? 1),
})

/** @type {(record: Stored, hasFocus: boolean) => Content} */
function messageFields(record, hasFocus) {
  const texts = textsOf(record)
  const expiry = record?.expires_at ? `at ${format.dateTime(record.expires_at)}` : record ? 'never' : 'the default of the subtree'
  const properties = [
    beside(
      field('Expiry in seconds', 'expiry_s', '', { type: 'number', min: 0, placeholder: expiry, hint: '0 means never.' }),
      field('QoS', 'qos', texts.qos, { options: { 0: '0: at most once', 1: '1: at least once', 2: '2: exactly once' } }),
    ),
    field('Response topic', 'response_topic', texts.response_topic),
    field('User properties', 'user_properties', texts.user_properties, { rows: 3, hint: 'One NAME=VALUE on each line.' }),
  ]
  return [
    field('Payload', 'payload', texts.payload, { rows: 7, autofocus: hasFocus }),
    beside(
      field('Content type', 'content_type', texts.content_type, { placeholder: 'such as application/json' }),
      field('Entered as', 'encoding', record?.payload_base64 ? 'base64' : 'text', {
        options: { text: 'Text', base64: 'Base64' },
      }),
    ),
    h('details', '', h('summary', '', 'Expiry, QoS and properties'), h('div', 'stack', properties)),
  ]
}

/**
 * The message of a form that began with the record `shown`. Properties that the user has not changed are exactly those of
 * `replaced`.
 *
 * @type {(topic: string, values: Values, shown: Stored, replaced: Stored) => Api['MessageOperation']}
 */
function messageOf(topic, values, shown, replaced) {
  const texts = textsOf(shown)
  /** @param {keyof typeof texts} name */
  const isKept = (name) => replaced !== null && values[name] === texts[name]
  const expiresAt = values.expiry_s ? undefined : replaced?.expires_at
  return {
    topic,
    ...payloadOf(values, shown),
    qos: isKept('qos') ? (replaced?.qos ?? undefined) : Number(values.qos),
    content_type: isKept('content_type') ? shown?.content_type : values.content_type || undefined,
    response_topic: isKept('response_topic') ? replaced?.response_topic : values.response_topic || undefined,
    user_properties: isKept('user_properties') ? lastingProperties(replaced) : propertiesOf(values, shown),
    correlation_data_base64: replaced?.correlation_data_base64,
    payload_format: values.encoding === 'text' || replaced?.payload_base64 ? replaced?.payload_format : undefined,
    expiry_s: Number(values.expiry_s) || undefined,
    expires_at: expiresAt ?? undefined,
    never_expires: values.expiry_s === '0' || expiresAt === null || undefined,
  }
}

/** @param {Values} values */
function requirePayload({ payload, encoding }) {
  if (!(encoding === 'base64' ? payload.trim() : payload))
    throw new Problem({ field: 'payload', detail: 'A value cannot be empty. To remove a value, delete its topic.' })
}

/** @param {object} result */
function requireApplied(result) {
  if ('detail' in result) throw new Problem(/** @type {Api['Problem']} */ (result))
  if ('superseded_by' in result && result.superseded_by) {
    throw new Problem({ detail: 'Nothing was written: the topic has a timestamp in the future, and the newest timestamp wins.' })
  }
}

/**
 * Writes `put` if the topic still holds `replaced`, or in any case with `isForced`, and returns whether it did.
 *
 * @type {(put: Api['MessageOperation'], replaced: Stored, isForced: boolean) => Promise<boolean>}
 */
async function replace(put, replaced, isForced) {
  const revision = replaced?.revision ?? 0
  try {
    const answer = await send(
      'post',
      '/v1/transactions',
      {},
      { body: { if: isForced ? [] : [{ topic: put.topic, revision }], then: [{ put }] } },
    )
    answer.results.forEach(requireApplied)
    return answer.succeeded
  } catch (error) {
    if (isOfExpiry(explain(error))) return isForced && replace({ ...put, expires_at: undefined }, replaced, true)
    if (!hasStatus(error, 504)) throw error
    const present = await getRecord(put.topic, AbortSignal.timeout(5000)).catch(() => Promise.reject(error))
    if ((present?.revision ?? 0) === revision) {
      throw new Problem({ detail: `${explain(error)} At present the former value stands. It is safe to save again.` })
    }
    const isOurs = present?.payload === put.payload && present?.payload_base64 === put.payload_base64
    if (isOurs) notify('plain', 'The cluster did not confirm the change, so the topic was read again: your value stands.')
    return isOurs
  }
}

/**
 * Changes only the payload of `record`, if the topic still holds it, and returns whether it did.
 *
 * @type {(topic: string, record: Stored, payload: string, typeIfNew?: string | null) => Promise<boolean>}
 */
export function replacePayload(topic, record, payload, typeIfNew) {
  const unchanged = { ...textsOf(record), ...(!record && { content_type: typeIfNew ?? '' }), encoding: 'text', expiry_s: '' }
  return replace({ ...messageOf(topic, unchanged, record, record), payload }, record, false)
}

/** @type {(mine: Api['MessageOperation'], present: Stored) => HTMLElement} */
function conflictOf(mine, present) {
  const theirs = present
    ? { title: `Written by ${format.writer(present)} at ${format.time(present.timestamp)}`, text: linesOf(present) }
    : { title: 'Deleted or expired', text: '' }
  const versions = sideBySide([
    { ...theirs, action: submit(KEEP, { class: null }) },
    { title: 'Yours', text: linesOf(mine), action: submit(OVERWRITE, { ...WRITES, class: 'danger' }) },
  ])
  return question('Not saved: the topic has changed meanwhile. Choose the version that stays.', versions)
}

/** @type {(text: string, choices: Content) => HTMLElement} */
function question(text, choices) {
  // Enter in a field presses the first button of the form, which must not make the choice.
  const save = submit('Save', { ...WRITES, hidden: true })
  return h('div', 'stack', save, h('p', { class: 'note warn', role: 'alert' }, text), choices)
}

/**
 * Returns a check that passes broken JSON only after the user has confirmed that very text, in `place`.
 *
 * @type {(place: HTMLElement, verb: string, shown: Stored) => (message: Api['MessageOperation'], pressed: string) => boolean}
 */
function jsonCheck(place, verb, shown) {
  const anyway = `${verb} anyway`
  /** @type {Api['MessageOperation']['payload']} */
  let confirmed
  return ({ payload }, pressed) => {
    if (pressed === anyway) confirmed = payload
    const doubt = payload !== confirmed && doubtAbout(payload, shown)
    if (!doubt) return true
    const choice = h('div', 'row', submit(anyway, { ...WRITES, class: 'danger' }))
    const element = question(`This is not JSON: ${doubt}. Correct it, or ${anyway.toLowerCase()}.`, choice)
    place.replaceChildren(element)
    place.closest('form')?.addEventListener('input', () => element.remove(), { once: true })
    element.scrollIntoView()
    return false
  }
}

/** @type {(title: string, fields: Content, shown: Stored, fixedTopic?: string) => void} */
function askForValue(title, fields, shown, fixedTopic) {
  const conflict = h('div', 'contents')
  const passes = jsonCheck(conflict, 'Save', shown)
  /** @type {(values: Values, pressed: string) => Promise<unknown>} */
  async function save(values, pressed) {
    if (pressed === KEEP) return
    requirePayload(values)
    const topic = fixedTopic ?? values.topic
    // A busy topic has changed again while the user was choosing.
    const replaced = pressed === OVERWRITE ? await getRecord(topic) : shown
    const put = messageOf(topic, values, shown, replaced ?? shown)
    if (!passes(put, pressed)) return STAY
    if (await replace(put, replaced, pressed === OVERWRITE)) {
      if (!fixedTopic) location.assign(format.href('topics', topic))
      return notify('good', `Saved ${topic}.`)
    }
    conflict.replaceChildren(conflictOf(put, await getRecord(topic)))
    conflict.firstElementChild?.scrollIntoView()
    return STAY
  }
  // After further input, a new topic may have another name than the one in conflict.
  ask(title, [fields, conflict], 'Save', save, { isWide: true }).addEventListener(
    'input',
    () => fixedTopic || conflict.replaceChildren(),
  )
}

/** @param {string} topic */
export async function edit(topic) {
  const record = await getRecord(topic)
  askForValue(`Edit ${topic}`, [messageFields(record, true)], record, topic)
}

/** @param {string} parent */
export function create(parent) {
  const topic = field('Topic', 'topic', parent && `${parent}/`, {
    class: 'mono',
    required: true,
    placeholder: 'such as home/kitchen',
  })
  askForValue('New topic', [topic, messageFields(null, false)], null)
}

/** @param {string} topic */
export function publish(topic) {
  const doubt = h('div', 'contents')
  const passes = jsonCheck(doubt, 'Publish', null)
  const fields = [
    field('Topic', 'topic', topic, { class: 'mono', required: true }),
    messageFields(null, Boolean(topic)),
    checkbox('Retain: replace the value of the topic. Otherwise only subscribers get the message.', 'retain'),
    doubt,
  ]
  /** @type {(values: Values, pressed: string) => Promise<unknown>} */
  async function action(values, pressed) {
    if (values.retain) requirePayload(values)
    const body = { ...messageOf(values.topic, values, null, null), retain: Boolean(values.retain) }
    if (!passes(body, pressed)) return STAY
    requireApplied(await send('post', '/v1/publish', {}, { body }))
    notify('good', `Published to ${values.topic}.`)
  }
  ask('Publish', fields, 'Publish', action, { isWide: true, key: `Publish ${topic}` })
}
