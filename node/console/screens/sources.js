// Sources: the subscriptions of the cluster at other brokers.

import { get, Problem, send } from '../net/api.js'
import { ask, confirm } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import { beside, field, lines } from '../ui/form.js'
import * as format from '../ui/format.js'
import { heading, live } from '../ui/page.js'
import { warningsOf } from '../ui/warnings.js'
import { badge, button, empty, facts, notify, WRITES } from '../ui/widgets.js'
import { describeLink, linkFields, linkOf } from './links.js'

const ADMIN = { ...WRITES, 'data-needs': 'admin' }

/** @type {OpenScreen} */
export function open(root, _, signal) {
  const list = live(signal, async () => {
    const { items } = await get('/v1/sources', {}, signal)
    return items.length
      ? items.map(describe)
      : h('div', 'card', empty('No sources', 'A source has a persistent session at its broker.'))
  })
  const create = button('New source', () => edit(), { ...ADMIN, class: 'primary' })
  root.append(
    heading('Sources', 'Each receives the messages of some topics from another MQTT broker.', create),
    warningsOf(signal, 'sources'),
    list,
  )
}

/** @param {Api['Source']} source */
function stateOf({ state, connected }) {
  if (state === 'running') return connected ? badge('good', 'connected') : badge('plain', 'connecting')
  return badge(state === 'waiting' ? 'warn' : 'plain', state)
}

/** @param {Api['Source']} source */
function describe(source) {
  const { name, gap, granted } = source
  return h(
    'div',
    'card stack',
    h('div', 'heading', h('div', 'row', h('h2', '', name), stateOf(source)), h('div', 'row', actions(source))),
    source.error && h('p', 'note warn', source.error),
    gap &&
      h('p', 'note warn', 'Messages may be missing. At ', format.time(gap.last_at), `: ${gap.reason}. “Run now” clears this.`),
    facts([
      ['Receives', h('span', 'mono', source.filters.join(', '))],
      ['From', [source.from, source.connected && `, with MQTT ${source.connected}`]],
      ['Options', describeLink(source.mqtt)],
      ['Client identifier', h('span', 'mono', source.client_id)],
      ['Only QoS 0 for', granted?.qos0_filters?.join(', ')],
      ['Session expires after', typeof granted?.session_expiry_s === 'number' && format.seconds(granted.session_expiry_s)],
      ['Shares its connection with', source.shares_connection_with?.join(', ')],
      ['Runs at', source.node && `node ${source.node}`],
      ['Next try', source.next_try_at && format.time(source.next_try_at)],
      ['Received', format.counted(source.received, 'message')],
      ['Dropped', source.dropped > 0 && format.counted(source.dropped, 'message')],
      ['Left out', source.echoes > 0 && `${format.counted(source.echoes, 'message')} of this cluster`],
    ]),
  )
}

/** @param {Api['Source']} source */
function actions(source) {
  const { name, paused } = source
  const run = () => send('post', '/v1/sources/{name}/run', { name }).then(() => notify('good', `Started the source ${name}.`))
  const pause = () => send('post', '/v1/sources/{name}/pause', { name }).then(() => notify('good', `Paused the source ${name}.`))
  const remove = () =>
    confirm(`Delete the source ${name}?`, 'Its session ends, with the messages that wait in it. Its values stay.', 'Delete', () =>
      send('delete', '/v1/sources/{name}', { name }),
    )
  return [
    !paused && button('Pause', pause, ADMIN),
    button('Run now', run, ADMIN),
    button('Edit', () => edit(source), ADMIN),
    button('Delete…', remove, ADMIN),
  ]
}

/** @param {Api['Source']} [source] */
function edit(source) {
  const filters = source?.filters.join('\n')
  const fields = [
    beside(
      field('Name', 'name', source?.name, { required: true, readonly: Boolean(source) }),
      field('URL', 'from', source?.from, { required: true, hint: 'mqtt://HOST[:PORT] or mqtts://HOST[:PORT]' }),
    ),
    field('Topic filters', 'filters', filters, {
      required: true,
      rows: 2,
      class: 'mono',
      hint: 'One in each line, as the broker has its topics.',
    }),
    linkFields(
      source?.mqtt,
      field('Password', 'password', '', {
        type: 'password',
        autocomplete: 'new-password',
        hint: source?.with_password ? 'The stored one stays, unless you change the URL.' : undefined,
      }),
    ),
    field('CA certificates', 'ca', source?.ca, {
      rows: 2,
      class: 'mono',
      hint: 'As PEM. They replace those that the node trusts.',
    }),
  ]
  /** @param {import('../ui/form.js').Values} values */
  async function action(values) {
    const { name } = values
    const present = (await get('/v1/sources', {})).items.find((other) => other.name === name)
    if (!source && present)
      throw new Problem({ field: 'name', detail: 'A source of this name exists. Choose another name, or edit it.' })
    const body = /** @satisfies {Record<keyof Api['SourceSettings'], unknown>} */ ({
      // A filter may begin or end with a space, which `lines` removes.
      filters: source && values.filters === filters ? source.filters : lines(values.filters),
      from: values.from,
      mqtt: linkOf(values),
      ca: values.ca.trim() ? values.ca : undefined,
      paused: present?.paused,
      password: values.password || undefined,
    })
    await send('put', '/v1/sources/{name}', { name }, { body })
    notify('good', `Saved the source ${name}.`)
  }
  ask(source ? `Edit the source ${source.name}` : 'New source', fields, 'Save', action, { isWide: true })
}
