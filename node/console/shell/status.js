// The header: the health of the cluster, the user, and the bars for an outage or an upgrade.

import { get, hasStatus, poll } from '../net/api.js'
import { getCluster } from '../net/cluster.js'
import { checkLink, emit, hasRight, link, on } from '../net/link.js'
import { byId, h, render } from '../ui/dom.js'
import * as format from '../ui/format.js'
import { badge, button, notify } from '../ui/widgets.js'

/** @type {Api['ClusterStatus'] | undefined} */
let cluster
/** @type {string[] | undefined} the members that the content security policy of this page permits */
let firstOrigins
let reasonToReload = ''

export function keepStatus() {
  let polling = new AbortController()
  function start() {
    polling.abort()
    polling = new AbortController()
    const { signal } = polling
    poll(signal, 2000, () => readStatus(signal), draw)
    poll(signal, 15_000, checkVersion, draw)
  }
  let { base } = link
  on('link', () => {
    if (link.base !== base)
      notify('warn', `${new URL(base).host} is not available. The page continues at ${new URL(link.base).host}.`)
    base = link.base
    draw()
  })
  on('account', start)
  setInterval(draw, 1000)
  start()
}

/** @param {AbortSignal} signal */
async function readStatus(signal) {
  const me = await get('/v1/security/me', {}, signal).catch((error) => {
    if (hasStatus(error, 401)) {
      link.me &&= { ...link.me, user: null, rights: [], rules: [] }
      cluster = undefined
      emit('link')
    }
    throw error
  })
  const hasChanged = JSON.stringify(me) !== JSON.stringify(link.me)
  link.me = me
  if (hasChanged) emit('link')
  firstOrigins ??= me.origins
  if (me.origins?.some((origin) => !firstOrigins?.includes(origin))) {
    reasonToReload ||= 'A node has appeared. After a reload, this page can continue there if its own node fails.'
  }
  const former = cluster
  cluster = hasRight('monitor') ? await getCluster(signal) : undefined
  link.mqttAddress = cluster?.members.find(({ id }) => id === cluster?.node_id)?.mqtt_address ?? ''
  if (former && cluster) announce(former, cluster)
}

/** A node serves only the files of its own version. */
async function checkVersion() {
  const { status } = await fetch(import.meta.url, { method: 'HEAD', cache: 'no-store' })
  if (status === 404) reasonToReload = 'The node now has another version of the console.'
}

/** @type {(former: Api['ClusterStatus'], present: Api['ClusterStatus']) => void} */
function announce(former, present) {
  for (const { id, reachable } of present.members) {
    const hasChanged = former.members.some((member) => member.id === id && member.reachable !== reachable)
    if (hasChanged) notify(reachable ? 'good' : 'warn', `Node ${id} ${reachable ? 'is back' : 'is unreachable'}.`)
  }
  for (const { kind, node_id, detail } of present.alarms) {
    const isKnown = kind === 'unreachable' || former.alarms.some((alarm) => alarm.kind === kind && alarm.node_id === node_id)
    if (!isKnown) notify('warn', `Alarm ${kind} at node ${node_id}: ${detail}`)
  }
}

function health() {
  if (link.state !== 'ready') return badge('bad', link.state === 'lost' ? 'No connection' : 'No quorum')
  if (!cluster) return badge('plain', 'Connected')
  const { members, alarms, leader } = cluster
  const up = members.filter((member) => member.reachable)
  const parts = [
    `${up.length} of ${format.counted(members.length, 'node')}`,
    alarms.length
      ? format.counted(alarms.length, 'alarm')
      : up.some(({ id }) => id === leader)
        ? `leader ${leader}`
        : 'no leader',
  ]
  return badge(up.length < members.length || alarms.length ? 'warn' : 'good', parts.join(', '))
}

/**
 * Only `title` is announced, since the rest changes every second.
 *
 * @type {(tone: string, title: string, text: Content, action?: Content) => HTMLElement}
 */
const bar = (tone, title, text, action) =>
  h('div', `note ${tone}`, h('span', '', h('strong', { role: 'alert' }, title), ' ', text), action)

function draw() {
  const { state, currentAt, contactAt, reason } = link
  const age = currentAt ? `up to ${format.age(currentAt * 1000)} old` : 'of unknown age'
  document.body.dataset.link = state
  render(byId('health'), health())
  if (hasRight('monitor')) byId('health').setAttribute('href', '#/cluster')
  else byId('health').removeAttribute('href')
  render(byId('account'), link.me?.user ?? 'Sign in')
  render(
    byId('bars'),
    state === 'stale' &&
      bar(
        'bad',
        'No quorum.',
        h(
          'span',
          { title: reason },
          `You see the data of one node, which is ${age}. Changes are off until a majority of the nodes is ready.`,
        ),
      ),
    state === 'lost' &&
      bar(
        'bad',
        'No node answers.',
        `The last contact was at ${format.time(contactAt * 1000)}. The page keeps trying.`,
        button('Try now', checkLink),
      ),
    state === 'ready' &&
      reasonToReload &&
      bar(
        'plain',
        reasonToReload,
        '',
        button('Reload', () => location.reload()),
      ),
  )
}
