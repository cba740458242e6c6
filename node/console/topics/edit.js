// The forms that write one message: edit a value, create a topic, publish.

import { explain, getRecord, hasStatus, Problem, send } from '../net/api.js'
import { ask, STAY } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import { beside, checkbox, field, pairs, submit } from '../ui/form.js'
import * as format from '../ui/format.js'
import { linesOf } from '../ui/message.js'
import { sideBySide } from '../ui/versions.js'
import { notify, WRITES } from '../ui/widgets.js'

/** @import { Values } from '../ui/form.js' */
/** @typedef {Api['Record'] | null} Stored */

/** User properties that were instructions for one write. */
const OF_ONE_WRITE = ['timestamp', 'write-id', 'if-revision', 'if-absent', 'if-present']
const OVERWRITE = 'Overwrite with yours'
const KEEP = 'Keep this one'

/** @type {(record: Stored) => boolean} */
const hasExpired = (record) => (record?.expires_at ?? Infinity) < Date.now() * 1000

/** @type {(record: Stored) => [string, string][]} */
const lastingProperties = (record) =>
  (record?.user_properties ?? []).filter(([name]) => !OF_ONE_WRITE.includes(name.replace(/^banyan-/, '')))

/**
 * The texts of the fields for `record`, with the line ends that a browser gives them.
 *
 * @param {Stored} record
 */
const textsOf = (record) => ({
  payload: (record?.payload_base64 ?? record?.payload ?? '').replace(/\r\n?/g, '\n'),
  content_type: (record?.content_type ?? '').replace(/[\r\n]/g, ''),
  response_topic: (record?.response_topic ?? '').replace(/[\r\n]/g, ''),
  user_properties: lastingProperties(record)
    .map((pair) => pair.join('='))
    .join('\n')
    .replace(/\r\n?/g, '\n'),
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

/** @type {(values: Values, shown: Stored) => Pick<Api['Record'], 'payload' | 'payload_base64'>} */
function payloadOf({ payload, encoding, content_type }, shown) {
  if (encoding === 'base64') return { payload_base64: payload.replace(/\s/g, '') }
  if (shown?.payload && payload === textsOf(shown).payload) return { payload: shown.payload }
  try {
    if (payload && /[/+]json\s*(;|$)/i.test(content_type)) JSON.parse(payload)
  } catch (error) {
    throw new Problem({
      field: 'payload',
      detail: `This is not JSON: ${explain(error)}. Correct it, or change the content type.`,
    })
  }
  return { payload: shown?.payload?.includes('\r\n') ? payload.replaceAll('\n', '\r\n') : payload }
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
  const expiresAt = values.expiry_s || hasExpired(replaced) ? undefined : replaced?.expires_at
  return {
    topic,
    ...payloadOf(values, shown),
    qos: isKept('qos') ? (replaced?.qos ?? undefined) : Number(values.qos),
    content_type: isKept('content_type') ? shown?.content_type : values.content_type || undefined,
    response_topic: isKept('response_topic') ? replaced?.response_topic : values.response_topic || undefined,
    user_properties: isKept('user_properties') ? lastingProperties(replaced) : pairs(values, 'user_properties'),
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

/** @type {(mine: Api['MessageOperation'], present: Stored) => HTMLElement} */
function conflictOf(mine, present) {
  const theirs = present
    ? { title: `Written by ${present.publisher} at ${format.time(present.timestamp)}`, text: linesOf(present) }
    : { title: 'Deleted or expired', text: '' }
  const versions = sideBySide([
    { ...theirs, action: submit(KEEP, { class: null }) },
    { title: 'Yours', text: linesOf(mine), action: submit(OVERWRITE, { ...WRITES, class: 'danger' }) },
  ])
  // Enter in a field presses the first button of the form, which must not make the choice.
  const save = submit('Save', { ...WRITES, hidden: true })
  return h(
    'div',
    'stack',
    save,
    h('p', { class: 'note warn', role: 'alert' }, 'Not saved: the topic has changed meanwhile. Choose the version that stays.'),
    versions,
  )
}

/** @type {(title: string, fields: Content, shown: Stored, fixedTopic?: string) => void} */
function askForValue(title, fields, shown, fixedTopic) {
  const conflict = h('div', 'contents')
  /** @type {(values: Values, pressed: string) => Promise<unknown>} */
  async function save(values, pressed) {
    if (pressed === KEEP) return
    requirePayload(values)
    const topic = fixedTopic ?? values.topic
    // A busy topic has changed again while the user was choosing.
    const replaced = pressed === OVERWRITE ? await getRecord(topic) : shown
    const put = messageOf(topic, values, shown, replaced ?? shown)
    if (pressed === OVERWRITE ? await replace(put, replaced, true) : !hasExpired(shown) && (await replace(put, shown, false))) {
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
  const warning =
    record?.conflicts && h('p', 'note warn', 'This topic is a synced document. Saving removes its attachments, if it has any.')
  askForValue(`Edit ${topic}`, [warning, messageFields(record, true)], record, topic)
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
  const fields = [
    field('Topic', 'topic', topic, { class: 'mono', required: true }),
    messageFields(null, Boolean(topic)),
    checkbox('Retain: replace the value of the topic. Otherwise only subscribers get the message.', 'retain'),
  ]
  /** @param {Values} values */
  async function action(values) {
    if (values.retain) requirePayload(values)
    const body = { ...messageOf(values.topic, values, null, null), retain: Boolean(values.retain) }
    requireApplied(await send('post', '/v1/publish', {}, { body }))
    notify('good', `Published to ${values.topic}.`)
  }
  ask('Publish', fields, 'Publish', action, { isWide: true, key: `Publish ${topic}` })
}
