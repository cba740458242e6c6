// Sessions: the MQTT clients, and the page of each.

import { get, hasStatus, send } from '../net/api.js'
import { hasRight, link } from '../net/link.js'
import { confirm } from '../ui/dialog.js'
import { h, render } from '../ui/dom.js'
import { field, form, submit } from '../ui/form.js'
import * as format from '../ui/format.js'
import { heading, live, PAGE_ROWS, section, sessionLink, table, tenantOf, tiles } from '../ui/page.js'
import { badge, button, empty, facts, notify, WRITES } from '../ui/widgets.js'
import { countFacts, droppedSum } from './counts.js'
import { disconnects, silence } from './disconnects.js'

const EFFECT = 'A client is disconnected, and loses its subscriptions and waiting messages. It may connect again.'

/** @type {(node: number | null) => HTMLElement} */
export const connection = (node) => (node === null ? badge('plain', 'offline') : badge('good', `at node ${node}`))

/** @type {OpenScreen} */
export function open(root, { path, query }, signal) {
  const tenant = query.get('tenant') || undefined
  if (path) return openSession(root, { client_id: path, tenant, user: query.get('user') || undefined }, signal)
  const [contains, user, address, show] = ['contains', 'user', 'address', 'show'].map((name) => query.get(name) || undefined)
  const selection = { contains, user, tenant, address, connected: show === 'offline' ? false : undefined }
  const isSelected = Object.values(selection).some((value) => value !== undefined)
  // Only the nodes have addresses, and they cannot sort by what waits.
  const order = show === 'rate' ? 'rate' : address ? 'client_id' : 'lag'
  const list = live(signal, async () => {
    const { items, silent } = await get('/v1/sessions', { ...selection, order, limit: PAGE_ROWS }, signal)
    const rows = table(
      items,
      [
        ['Client', (session) => [sessionLink(session.client_id, session.tenant), tenantOf(session.tenant)], 'mono'],
        ['Connection', (session) => connection(session.node)],
        ['User', (session) => session.user, 'mono'],
        ['Messages/s', (session) => format.number(session.connection?.rate), 'number'],
        ['Since', (session) => format.relative(session.since), 'number'],
        ['Waiting', (session) => format.atLeast(session.lag_messages, session.lag_is_partial), 'number'],
        ['Behind by', (session) => (session.lag_messages ? format.seconds(session.lag_s) : null), 'number'],
        ['In flight', (session) => format.number(session.in_flight), 'number'],
        ['Dropped', ({ counts }) => counts && format.number(droppedSum(counts)), 'number'],
        ['Subscriptions', (session) => format.number(session.subscription_count), 'number'],
        ['Will', (session) => (session.has_will ? 'yes' : null), 'number'],
      ],
      isSelected ? empty('No session is like that') : empty('No sessions', 'An MQTT client appears here when it connects.'),
    )
    return [
      rows,
      items.length === PAGE_ROWS && h('p', 'muted', `These are the first ${PAGE_ROWS}. Search to find others.`),
      silence(silent),
    ]
  })
  const fields = [
    field('Client identifier contains', 'contains', contains),
    field('User', 'user', user),
    field('Tenant', 'tenant', tenant),
    field('Address or network', 'address', address),
    field('Show', 'show', show, { options: { '': 'furthest behind first', rate: 'busiest first', offline: 'only offline' } }),
  ]
  const end = button('End these sessions…', () => endSelected(selection), { ...WRITES, 'data-needs': 'operate' })
  root.append(
    heading('Sessions', 'MQTT clients and the messages that wait for them.', isSelected && end),
    form('inline', fields, submit('Find', { class: null }), (values) => location.assign(format.href('sessions', '', values))),
    list,
    disconnects({ contains, user, tenant, address }, signal),
  )
}

/**
 * Counts the selected sessions in a dry run, and asks before it ends them.
 *
 * @param {{ contains?: string, user?: string, tenant?: string, address?: string, connected?: boolean }} selection
 */
async function endSelected(selection) {
  /** @param {boolean} dry_run */
  async function allPages(dry_run) {
    /** @type {string[]} */
    const ended = []
    /** @type {string | undefined} */
    let cursor
    do {
      const page = await send('delete', '/v1/sessions', { ...selection, dry_run, cursor })
      ended.push(...page.client_ids)
      cursor = page.next ?? undefined
    } while (cursor)
    return ended
  }
  const selected = await allPages(true)
  if (!selected.length) return notify('warn', 'No session is like that.')
  const examples = `${selected.slice(0, 3).join(', ')}${selected.length > 3 ? ', …' : ''}`
  confirm(
    `End ${format.counted(selected.length, 'session')}?`,
    [h('span', 'mono', examples), h('br', ''), EFFECT],
    'End sessions',
    async () => notify('good', `Ended ${format.counted((await allPages(false)).length, 'session')}.`),
  )
}

/**
 * A link from a value has its `user` instead of the `tenant`, which values do not record.
 *
 * @typedef {{ client_id: string, tenant?: string, user?: string }} Client
 */

/** @type {(client: Client, signal: AbortSignal) => Promise<Api['Session'] | undefined>} */
async function readSession({ client_id, tenant, user }, signal) {
  if (user) {
    const { items } = await get('/v1/sessions', { prefix: client_id, user, limit: PAGE_ROWS }, signal)
    const own = items.find((session) => session.client_id === client_id)
    if (!own) return undefined
    tenant = own.tenant ?? undefined
  }
  return get('/v1/sessions/{client_id}', { client_id, tenant }, signal).catch(ignore(404))
}

/** @type {(...statuses: number[]) => (error: unknown) => undefined} */
const ignore =
  (...statuses) =>
  (error) => {
    if (!hasStatus(error, ...statuses)) throw error
  }

/** @type {(client: Client, signal: AbortSignal) => Promise<string | undefined>} needs the right `admin` */
async function presenceTopicOf({ client_id, tenant, user }, signal) {
  const settings = await get('/v1/presence', {}, signal)
  const template = settings.topic.split('/')
  if (template.includes('%u') && (!user || /[/+#]/.test(user))) return undefined
  const own = [tenant ?? [], client_id.replace(/[/+#%]/g, encodeURIComponent)].flat().join('/')
  const levels = template.map((level) => (level === '%c' ? own : level === '%u' ? user : level.startsWith('%') ? '+' : level))
  // The cluster writes presence in the name of the client.
  const where = template.includes('%c') || template.includes('%u') ? undefined : writtenBy(client_id)
  return (await get('/v1/topics', { filter: levels.join('/'), where, values: false, limit: 1 }, signal)).items[0]?.topic
}

/** @param {string} client_id */
const writtenBy = (client_id) => `publisher == ${JSON.stringify(client_id)}`

/** @type {(client_id: string, presence?: string) => Content} */
function topicsOf(client_id, presence) {
  const search = format.href('search', '', { where: writtenBy(client_id) })
  const links = facts([
    ['Presence', presence && h('a', { class: 'mono', href: format.href('topics', presence) }, presence)],
    ['Values', h('a', { href: search }, 'Find the topics that this client identifier wrote last')],
  ])
  return hasRight('read') && section('Topics', h('div', 'card', links))
}

/** @type {(root: HTMLElement, client: Client, signal: AbortSignal) => void} */
function openSession(root, client, signal) {
  const { client_id } = client
  /** As of the last session that the page has seen. */
  let { tenant, user } = client
  /** @type {{ since?: number | null, topic?: string } | undefined} read once for each connection */
  let presence
  async function end() {
    await send('delete', '/v1/sessions/{client_id}', { client_id, tenant })
    location.assign('#/sessions')
  }
  const action = button(
    'End session…',
    () => confirm(`End the session of ${client_id}?`, EFFECT, 'End session', end, `Ended the session of ${client_id}.`),
    { ...WRITES, 'data-needs': 'operate', hidden: true },
  )
  const title = h('span')
  const name = () => render(title, tenant ? `${client_id} of ${tenant}` : client_id)
  const details = live(signal, async () => {
    const session = await readSession(client, signal)
    if (session) [tenant, user] = [session.tenant ?? undefined, session.user ?? undefined]
    if (hasRight('admin') && link.state === 'ready' && (!presence || presence.since !== session?.since)) {
      // 404: presence is off. 400: the names of this client make no topic.
      const topic = await presenceTopicOf({ client_id, tenant, user }, signal).catch(ignore(400, 404))
      presence = { since: session?.since, topic }
    }
    name()
    action.hidden = !session
    const topics = topicsOf(client_id, presence?.topic)
    const reason = 'The session has ended, or the client has never connected over MQTT. HTTP clients have no session.'
    return session ? describe(session, topics) : [h('div', 'card', empty('No session', reason)), topics]
  })
  name()
  root.append(heading(title, h('a', { href: '#/sessions' }, '← All sessions'), action), details, disconnects(client, signal))
}

/**
 * A link to the stored topics that a subscription matches.
 *
 * @param {Api['Subscription']} subscription
 */
function filterLink({ filter }) {
  const topics = filter.replace(/^\$share\/[^/]+\//, '')
  if (topics.startsWith('$') || !hasRight('read')) return filter
  const href = /[+#]/.test(topics) ? format.href('search', '', { filter: topics }) : format.href('topics', topics)
  return h('a', { href }, filter)
}

/** @type {(session: Api['Session']) => [string, string?]} */
function expiryOf({ expires_at, expiry_s }) {
  if (expires_at) return [format.relative(expires_at), 'unless the client returns']
  if (expiry_s === null) return ['never']
  return [expiry_s ? format.seconds(expiry_s) : 'at once', 'after the connection ends']
}

/** @param {Api['Subscription']} subscription */
const optionsOf = ({ latest, no_local, retain_as_published, replaying }) =>
  [
    latest && 'latest values only',
    no_local && 'no local',
    retain_as_published && 'retain as published',
    replaying && 'sending retained messages',
  ]
    .filter(Boolean)
    .join(', ')

/** @type {(session: Api['Session']) => Content} */
const clientOf = ({ user, connection: shown }) =>
  shown
    ? tiles([
        ['User', user ?? 'Anonymous', `from ${shown.address}`],
        ['MQTT', shown.protocol, shown.keep_alive_s ? `keep alive ${format.seconds(shown.keep_alive_s)}` : 'no keep alive'],
        [
          'Published',
          format.number(shown.messages_received),
          `${format.bytes(shown.bytes_received)}, now ${shown.rate} a second`,
        ],
        ['Received', format.number(shown.messages_sent), format.bytes(shown.bytes_sent)],
        ['Refusals', format.number(shown.refusals), 'messages and topic filters'],
      ])
    : user && h('p', 'muted', `The session belongs to ${user}.`)

/** @type {(session: Api['Session'], topics: Content) => Content} */
function describe(session, topics) {
  const silent = session.node && !session.connection ? [session.node] : []
  const figures = tiles([
    ['Connection', session.connected ? `Node ${session.node}` : 'Offline', session.since && `for ${format.age(session.since)}`],
    [
      'Waiting',
      format.atLeast(session.lag_messages, session.lag_is_partial),
      session.lag_messages ? `the oldest for ${format.seconds(session.lag_s)}` : 'messages not yet sent',
    ],
    ['In flight', format.number(session.in_flight), 'sent, not acknowledged'],
    ['Expires', ...expiryOf(session)],
    ['Will', session.has_will ? 'Set' : 'None'],
  ])
  const subscriptions = table(
    session.subscriptions ?? [],
    [
      ['Filter', filterLink, 'mono'],
      ['Options', (subscription) => optionsOf(subscription) || null],
      ['QoS', ({ qos }) => qos, 'number'],
      ['Identifier', ({ subscription_id }) => subscription_id, 'number'],
    ],
    empty('No subscriptions'),
  )
  const more = session.connection ? session.subscription_count - (session.subscriptions?.length ?? 0) : 0
  const omitted = more > 0 && h('p', 'muted', `The filters of ${more} more are too long to list.`)
  const waiting = format.atLeast(session.lag_messages, session.lag_is_partial)
  const counts =
    session.counts && section('Messages of QoS 1 and 2', h('div', 'card', facts(countFacts(session.counts, waiting))))
  return [figures, clientOf(session), silence(silent), counts, topics, section('Subscriptions', subscriptions, omitted)]
}
