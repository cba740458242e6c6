// Sinks: the webhooks, tables and brokers to which the cluster sends messages.

import { get, Problem, send } from '../net/api.js'
import { ask, confirm } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import { beside, checkbox, field, lines } from '../ui/form.js'
import * as format from '../ui/format.js'
import { heading, live } from '../ui/page.js'
import { warningsOf } from '../ui/warnings.js'
import { badge, button, empty, facts, notify, WRITES } from '../ui/widgets.js'
import { countFacts, LETTERS_FIELD } from './counts.js'
import { describeLink, linkFields, linkOf } from './links.js'

const ADMIN = { ...WRITES, 'data-needs': 'admin' }
const TONES = /** @type {const} */ ({ running: 'good', waiting: 'warn', paused: 'plain', done: 'plain' })
const MODES = { messages: 'Every message', state: 'The latest values' }
const LATE_WRITES = { '': 'Send them, except to a broker', true: 'Send them, marked as late', false: 'Drop them' }
const ROUTES = { direct: 'direct', proxy: 'through the proxy' }
const CREDENTIALS = { secret: 'Key of signatures', token: 'Bearer token', password: 'Password' }
/** The size of a batch unless a sink has its own. */
const BATCH_ITEMS = 500

/** @type {(url?: string) => boolean} */
const takesOnlyPassword = (url = '') => /^(postgres|mqtt)/.test(url)

/** @type {OpenScreen} */
export function open(root, _, signal) {
  const list = live(signal, async () => {
    const { items, now } = await get('/v1/sinks', {}, signal)
    return items.length
      ? items.map((sink) => describe(sink, now))
      : h('div', 'card', empty('No sinks', 'A sink keeps its messages while its target is down.'))
  })
  const create = button('New sink', () => edit(), { ...ADMIN, class: 'primary' })
  root.append(
    heading('Sinks', 'Each sends the messages of some topics to a webhook, a PostgreSQL table or another broker.', create),
    warningsOf(signal, 'sinks'),
    list,
  )
}

/** @type {(sink: Api['Sink'], now: number) => HTMLElement} */
function describe(sink, now) {
  const { name, gap } = sink
  const failing = sink.failing ?? sink.refused
  const title = h('div', 'row', h('h2', '', name), badge(TONES[sink.state], sink.state))
  const waiting = [
    format.atLeast(sink.waiting, sink.waiting_is_partial),
    sink.oldest_at && `, the oldest for ${format.seconds(Math.round((now - sink.oldest_at) / 1e6))}`,
  ]
  const batch = sink.next_batch_items ?? 0
  const isReduced = !sink.single && batch > 0 && batch < (sink.batch_items ?? BATCH_ITEMS)
  return h(
    'div',
    'card stack',
    h('div', 'heading', title, h('div', 'row', actions(sink))),
    sink.error && h('p', 'note warn', sink.error),
    gap &&
      h('p', 'note warn', `The target lacks messages of the revisions ${gap.from} to ${gap.through}. “Run now” clears this.`),
    facts([
      ['Sends', [`${MODES[sink.mode ?? 'messages']} of `, h('span', 'mono', sink.filters.join(', '))]],
      ['To', [sink.to, sink.table && `, table ${sink.table}`]],
      ['Route', sink.route && ROUTES[sink.route]],
      ['Headers', Object.keys(sink.headers ?? {}).join(', ')],
      ['Trusts', sink.ca && format.counted(sink.ca.split('-----BEGIN').length - 1, 'certificate')],
      ['Options', optionsOf(sink)],
      ['Shares its connection with', sink.shares_connection_with?.join(', ')],
      ['Runs at', sink.node && `node ${sink.node}`],
      [sink.refused ? 'Refused' : 'Failing', failing && h('span', 'mono', failing.topic ?? failing.cursor)],
      ['Next batch', isReduced && `up to ${format.counted(batch, 'item')}, reduced after failures`],
      ['Next try', sink.next_try_at && format.time(sink.next_try_at)],
      ['Time left', typeof sink.left_s === 'number' && `about ${format.seconds(sink.left_s)} until messages are dropped`],
      ...countFacts(sink.counts, waiting, lettersOf(sink)),
      ['Left out', sink.left_out > 0 && `${format.counted(sink.left_out, 'message')} that would circle`],
      ['Sent', format.counted(sink.sent, 'item')],
    ]),
  )
}

/** @param {Api['Sink']} sink */
const optionsOf = ({ single, batch_items, send_late, skip_refused, dead_letters, mqtt }) =>
  [
    describeLink(mqtt),
    single && 'one item in each request',
    batch_items && `batches of up to ${format.counted(batch_items, 'item')}`,
    send_late !== undefined && (send_late ? 'sends late writes' : 'omits late writes'),
    skip_refused && 'skips refused items',
    dead_letters && `dead letters beneath ${dead_letters}`,
  ]
    .filter(Boolean)
    .join(', ')

/** @type {(sink: Api['Sink']) => import('./counts.js').Letters} */
const lettersOf = ({ name, mode, letters_topic = '', stored_letters = 0 }) => ({
  owner: `the sink ${name}`,
  topic: letters_topic,
  count: stored_letters,
  needs: 'admin',
  effect: mode === 'state' ? 'The sink sends all of its latest values again. The letters are deleted.' : undefined,
  retry: (unchanged_since) => send('post', '/v1/sinks/{name}/retry', { name, unchanged_since }),
})

/** @param {Api['Sink']} sink */
function actions(sink) {
  const { name, paused } = sink
  const failing = sink.failing ?? sink.refused
  const run = () => send('post', '/v1/sinks/{name}/run', { name }).then(() => notify('good', `Started the sink ${name}.`))
  const pause = () => send('post', '/v1/sinks/{name}/pause', { name }).then(() => notify('good', `Paused the sink ${name}.`))
  const effect = [
    h('span', 'mono', failing?.topic ?? failing?.cursor),
    h('br', ''),
    'It becomes a dead letter, and the target gets a gap instead.',
    !sink.refused && ' If the target is down, the next item fails too.',
  ]
  const skip = () =>
    confirm('Skip the failing item?', effect, 'Skip item', () =>
      send('post', '/v1/sinks/{name}/skip', { name, cursor: failing?.cursor }),
    )
  const remove = () =>
    confirm(`Delete the sink ${name}?`, 'Its waiting messages are discarded. The target keeps its data.', 'Delete', () =>
      send('delete', '/v1/sinks/{name}', { name }),
    )
  return [
    failing && button('Skip…', skip, ADMIN),
    !paused && button('Pause', pause, ADMIN),
    button('Run now', run, ADMIN),
    button('Edit', () => edit(sink), ADMIN),
    button('Delete…', remove, ADMIN),
  ]
}

/**
 * Parses lines of `NAME: VALUE`. A missing value becomes `null`, which keeps the stored one.
 *
 * @param {string} text
 */
function headersOf(text) {
  /** @type {Map<string, string | null>} */
  const headers = new Map()
  for (const line of lines(text)) {
    const [, name, value] = /^(.+?)\s*:\s*(.*)/s.exec(line) ?? []
    if (!name) throw new Problem({ field: 'headers', detail: `“${line}” is not a header. Write NAME: VALUE.` })
    if (headers.has(name))
      throw new Problem({ field: 'headers', detail: `${name} is given twice. Join its values with a comma.` })
    headers.set(name, value || null)
  }
  return headers.size ? Object.fromEntries(headers) : undefined
}

/** @param {Api['Sink']} [sink] */
function edit(sink) {
  const filters = sink?.filters.join('\n')
  const headers = Object.keys(sink?.headers ?? {}).map((name) => `${name}:`)
  const more = [
    beside(
      field('Items of a batch', 'batch_items', sink?.batch_items, { type: 'number', min: 1, placeholder: `${BATCH_ITEMS}` }),
      field('Topic of dead letters', 'dead_letters', sink?.dead_letters, LETTERS_FIELD),
    ),
    checkbox('Send a webhook one item in each request, as an object', 'single', sink?.single),
    sink?.mode !== 'state' &&
      field('Writes with an older timestamp', 'send_late', String(sink?.send_late ?? ''), { options: LATE_WRITES }),
    field('Headers', 'headers', headers.join('\n'), {
      rows: 2,
      class: 'mono',
      hint: 'For a webhook: NAME: VALUE in each line. NAME: alone keeps the stored value, unless you change the URL.',
    }),
    field('Route of plain HTTP', 'route', typeof sink?.proxy === 'boolean' ? sink.route : '', {
      options: { '': sink?.route === 'proxy' && !sink.proxy ? 'through the proxy, not confirmed' : 'the default', ...ROUTES },
      hint: 'For a webhook with http://. The default is direct. The proxy of the node can read the requests.',
    }),
    field('CA certificates', 'ca', sink?.ca, {
      rows: 2,
      class: 'mono',
      hint: 'As PEM. They replace those that the node trusts.',
    }),
  ]
  const isSet = sink?.batch_items || sink?.dead_letters || sink?.single || sink?.send_late !== undefined || sink?.ca
  const hasMore = headers.length || isSet || sink?.route === 'proxy'
  const fields = [
    beside(
      field('Name', 'name', sink?.name, { required: true, readonly: Boolean(sink) }),
      !sink && field('Sends', 'mode', 'messages', { options: MODES }),
    ),
    field('Topic filters', 'filters', filters, {
      required: true,
      rows: 2,
      class: 'mono',
      hint: 'One in each line.',
    }),
    beside(
      field('URL', 'to', sink?.to, { required: true, hint: 'A webhook, postgres://USER@HOST/DATABASE or mqtts://HOST' }),
      field('Table', 'table', sink?.table, { hint: 'For PostgreSQL. It is created if it is missing.' }),
    ),
    beside(
      field('Kind of credential', 'kind', sink?.credential ?? (takesOnlyPassword(sink?.to) ? 'password' : 'secret'), {
        options: CREDENTIALS,
      }),
      field('Credential', 'credential', '', {
        type: 'password',
        autocomplete: 'new-password',
        hint: sink?.credential ? 'The stored one stays, unless you change the URL.' : undefined,
      }),
    ),
    checkbox('Make a dead letter of an item that the target refuses', 'skip_refused', sink?.skip_refused),
    h('details', { open: Boolean(hasMore) }, h('summary', '', 'Batches, headers and more'), h('div', 'stack', more)),
    h(
      'details',
      { open: Boolean(sink?.mqtt) },
      h('summary', '', 'For an MQTT broker'),
      h(
        'div',
        'stack',
        linkFields(sink?.mqtt),
        field('Messages per second', 'rate', sink?.mqtt?.rate, { type: 'number', min: 1, placeholder: 'no limit' }),
        checkbox('Also send the current values after each connect', 'resend_values', sink?.mqtt?.resend_values),
      ),
    ),
  ]
  /** @param {import('../ui/form.js').Values} values */
  async function action(values) {
    const { name, to, kind, credential } = values
    const present = (await get('/v1/sinks', {})).items.find((other) => other.name === name)
    if (!sink && present)
      throw new Problem({ field: 'name', detail: 'A sink of this name exists. Choose another name, or edit it.' })
    // A PUT replaces all settings, so the type check fails if one is missing here.
    const settings = /** @satisfies {Record<Exclude<keyof Api['SinkSettings'], Api['SinkCredential']>, unknown>} */ ({
      // A filter may begin or end with a space, which `lines` removes.
      filters: sink && values.filters === filters ? sink.filters : lines(values.filters),
      to,
      table: values.table || undefined,
      mode: sink?.mode ?? /** @type {Api['SinkMode']} */ (values.mode),
      skip_refused: Boolean(values.skip_refused),
      paused: present?.paused,
      dead_letters: values.dead_letters || undefined,
      send_late: values.send_late ? values.send_late === 'true' : undefined,
      batch_items: values.batch_items ? Number(values.batch_items) : undefined,
      single: Boolean(values.single),
      headers: headersOf(values.headers),
      ca: values.ca.trim() ? values.ca : undefined,
      mqtt: linkOf(values),
      proxy: values.route ? values.route === 'proxy' : undefined,
    })
    // Whatever the list shows, PostgreSQL and brokers take only a password.
    const body = { ...settings, [takesOnlyPassword(to) ? 'password' : kind]: credential || undefined }
    await send('put', '/v1/sinks/{name}', { name }, { body })
    notify('good', `Saved the sink ${name}.`)
  }
  ask(sink ? `Edit the sink ${sink.name}` : 'New sink', fields, 'Save', action, { isWide: true })
}
