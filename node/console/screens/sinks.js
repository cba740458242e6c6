// Sinks: the webhooks and tables to which the cluster sends messages.

import { get, Problem, send } from '../net/api.js'
import { ask, confirm } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import { beside, checkbox, field, lines } from '../ui/form.js'
import * as format from '../ui/format.js'
import { heading, live } from '../ui/page.js'
import { badge, button, empty, facts, notify, WRITES } from '../ui/widgets.js'

const ADMIN = { ...WRITES, 'data-needs': 'admin' }
const TONES = /** @type {const} */ ({ running: 'good', waiting: 'warn', paused: 'plain', done: 'plain' })
const MODES = { messages: 'Every message', state: 'The latest values' }
const CREDENTIALS = { secret: 'Key of signatures', token: 'Bearer token', password: 'Password of PostgreSQL' }

/** @type {OpenScreen} */
export function open(root, _, signal) {
  const list = live(signal, async () => {
    const { items, now } = await get('/v1/sinks', {}, signal)
    return items.length
      ? items.map((sink) => describe(sink, now))
      : h('div', 'card', empty('No sinks', 'A sink keeps its messages while its target is down.'))
  })
  const create = button('New sink', () => edit(), { ...ADMIN, class: 'primary' })
  root.append(heading('Sinks', 'Each sends the messages of some topics to a webhook or a PostgreSQL table.', create), list)
}

/** @type {(sink: Api['Sink'], now: number) => HTMLElement} */
function describe(sink, now) {
  const { name, gap, refused } = sink
  const title = h('div', 'row', h('h2', '', name), badge(TONES[sink.state], sink.state))
  const waiting = [
    format.atLeast(sink.waiting, sink.waiting_is_partial),
    sink.oldest_at && `, the oldest for ${format.seconds(Math.round((now - sink.oldest_at) / 1e6))}`,
  ]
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
      ['Runs at', sink.node && `node ${sink.node}`],
      ['Refused', refused && h('span', 'mono', refused.topic ?? refused.cursor)],
      ['Next try', sink.next_try_at && format.time(sink.next_try_at)],
      ['Waiting', waiting],
      ['Time left', typeof sink.left_s === 'number' && `about ${format.seconds(sink.left_s)} until messages are dropped`],
      ['Sent', format.counted(sink.sent, 'item')],
      ['Skipped', sink.skipped > 0 && format.counted(sink.skipped, 'item')],
      ['Dropped', sink.qos0_dropped > 0 && `${format.counted(sink.qos0_dropped, 'event')} of QoS 0`],
    ]),
  )
}

/** @param {Api['Sink']} sink */
function actions(sink) {
  const { name, paused, refused } = sink
  const run = () => send('post', '/v1/sinks/{name}/run', { name }).then(() => notify('good', `Started the sink ${name}.`))
  const pause = () => send('post', '/v1/sinks/{name}/pause', { name }).then(() => notify('good', `Paused the sink ${name}.`))
  const skip = () =>
    confirm('Skip the refused item?', 'The target gets a gap instead.', 'Skip item', () =>
      send('post', '/v1/sinks/{name}/skip', { name, cursor: refused?.cursor }),
    )
  const remove = () =>
    confirm(`Delete the sink ${name}?`, 'Its waiting messages are discarded. The target keeps its data.', 'Delete', () =>
      send('delete', '/v1/sinks/{name}', { name }),
    )
  return [
    refused && button('Skip…', skip, ADMIN),
    !paused && button('Pause', pause, ADMIN),
    button('Run now', run, ADMIN),
    button('Edit', () => edit(sink), ADMIN),
    button('Delete…', remove, ADMIN),
  ]
}

/** @param {Api['Sink']} [sink] */
function edit(sink) {
  const fields = [
    beside(
      field('Name', 'name', sink?.name, { required: true, readonly: Boolean(sink) }),
      !sink && field('Sends', 'mode', 'messages', { options: MODES }),
    ),
    field('Topic filters', 'filters', sink?.filters.join('\n'), {
      required: true,
      rows: 2,
      class: 'mono',
      hint: 'One in each line.',
    }),
    beside(
      field('URL', 'to', sink?.to, { required: true, hint: 'A webhook, or postgres://USER@HOST/DATABASE' }),
      field('Table', 'table', sink?.table, { hint: 'For PostgreSQL. It is created if it is missing.' }),
    ),
    beside(
      field('Kind of credential', 'kind', sink?.credential ?? 'secret', { options: CREDENTIALS }),
      field('Credential', 'credential', '', {
        type: 'password',
        autocomplete: 'new-password',
        hint: sink?.credential ? 'The stored one stays, unless you change the URL.' : undefined,
      }),
    ),
    checkbox('Skip an item that the target refuses', 'skip_refused', sink?.skip_refused),
  ]
  /** @param {import('../ui/form.js').Values} values */
  async function action({ name, mode, filters, to, table, kind, credential, skip_refused }) {
    const present = (await get('/v1/sinks', {})).items.find((other) => other.name === name)
    if (!sink && present)
      throw new Problem({ field: 'name', detail: 'A sink of this name exists. Choose another name, or edit it.' })
    const body = {
      filters: lines(filters),
      to,
      table: table || undefined,
      mode: sink?.mode ?? /** @type {Api['SinkMode']} */ (mode),
      skip_refused: Boolean(skip_refused),
      paused: present?.paused,
      // Whatever the list shows, PostgreSQL takes only a password.
      [to.startsWith('postgres') ? 'password' : kind]: credential || undefined,
    }
    await send('put', '/v1/sinks/{name}', { name }, { body })
    notify('good', `Saved the sink ${name}.`)
  }
  ask(sink ? `Edit the sink ${sink.name}` : 'New sink', fields, 'Save', action, { isWide: true })
}
