// Cluster: alarms, members and their recent load.

import { get } from '../net/api.js'
import { getCluster } from '../net/cluster.js'
import { link } from '../net/link.js'
import { chart } from '../ui/chart.js'
import { inform } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import * as format from '../ui/format.js'
import { code } from '../ui/message.js'
import { heading, live, section, table, tiles } from '../ui/page.js'
import { badge, button, facts } from '../ui/widgets.js'

/** @type {[title: string, read: (sample: Api['HistorySample']) => number | null, unit?: format.Format][]} */
const CHARTS = [
  ['Writes per second', (sample) => sample.writes_per_s],
  ['Deliveries per second', (sample) => sample.deliveries_per_s],
  ['Clients', (sample) => sample.client_count],
  ['Write latency, p99', (sample) => sample.write_p99_us, format.micros],
  ['Log flush time, p99', (sample) => sample.log_fsync_p99_us, format.micros],
  ['Memory in MiB', (sample) => sample.memory_bytes && Math.round(sample.memory_bytes / 2 ** 20)],
]

const ADDING = [
  'Add its peer address to the setting “nodes” of every node, and restart them one at a time.',
  'Then start the new node with an empty data directory.',
].join(' ')
const CHANGING = [
  'To replace this node, start one with an empty data directory at the same address.',
  'To remove it, take its address out of the setting “nodes” of every node, and restart them one at a time.',
].join(' ')

/** @type {OpenScreen} */
export function open(root, _route, signal) {
  const content = live(signal, async () => {
    const [cluster, history] = await Promise.all([getCluster(signal), get('/v1/cluster/history', {}, signal)])
    return [
      summaryOf(cluster),
      alarmsOf('Alarms', 'bad', cluster.alarms),
      alarmsOf('Notices', 'warn', cluster.notices ?? []),
      section('Members', membersOf(cluster)),
      memoryOf(cluster),
      section('The last 15 minutes', chartsOf(history)),
    ]
  })
  const add = button('Add a node…', () => showCommands('Add a node', ADDING, { 'Follow its progress': 'member list' }))
  root.append(
    heading('Cluster', 'Every node holds all data. A write needs a majority of the voting nodes, the quorum.', add),
    content,
  )
}

/** @param {Api['ClusterStatus']} cluster */
function summaryOf({ members, quorum, alarms, node_id, last_backup_at }) {
  const voters = members.filter(({ role }) => role === 'leader' || role === 'voter')
  const spare = voters.filter(({ reachable }) => reachable).length - quorum
  const own = members.find(({ id }) => id === node_id)
  const tolerance =
    spare > 0
      ? `${format.counted(spare, 'node')} may fail`
      : spare === 0
        ? 'no node may fail'
        : `${format.counted(-spare, 'node')} must return`
  return tiles([
    ['Voting nodes up', `${spare + quorum} of ${voters.length}`, `quorum ${quorum}; ${tolerance}`],
    ['Alarms', alarms.length || 'None', `as node ${node_id} reports`],
    ['Topics', format.number(own?.topic_count), `at revision ${format.number(own?.revision)}`],
    [
      'Connected clients',
      format.number(members.reduce((sum, member) => sum + (member.client_count ?? 0), 0)),
      format.counted(own?.session_count ?? 0, 'session'),
    ],
    ['Stored messages', format.number(own?.message_count), `${format.bytes(own?.message_bytes)} for sessions`],
    ['Last backup', last_backup_at ? format.relative(last_backup_at) : 'None', 'from the nodes that answer'],
  ])
}

/**
 * @param {string} title
 * @param {'bad' | 'warn'} tone
 * @param {Api['Alarm'][]} alarms
 */
function alarmsOf(title, tone, alarms) {
  const cards = alarms.map((alarm) => alarmOf(alarm, tone))
  return cards.length > 0 && section(title, cards)
}

/**
 * @param {Api['Alarm']} alarm
 * @param {'bad' | 'warn'} tone
 */
function alarmOf({ kind, node_id, since, detail, meaning, action }, tone) {
  const title = h(
    'div',
    'row',
    badge(tone, kind),
    h('strong', '', `Node ${node_id}`),
    h('span', 'muted', `for ${format.age(since)}`),
  )
  return h(
    'div',
    'card stack',
    title,
    facts([
      ['Meaning', meaning],
      ['Measured', detail],
      ['What to do', action],
    ]),
  )
}

/** @param {Api['Member']} member */
function stateOf({ reachable, not_ready }) {
  if (!reachable) return badge('bad', 'unreachable')
  return not_ready ? [badge('warn', 'not ready'), h('div', 'hint', not_ready)] : badge('good', 'ready')
}

/** @param {Api['ClusterStatus']} cluster */
function membersOf({ members }) {
  const newest = Math.max(...members.map((member) => member.applied_index ?? 0))
  return table(members, [
    ['Node', ({ id }) => h('strong', '', id)],
    ['State', stateOf],
    [
      'Role',
      ({ role, reachable, goal }) => [role === 'leader' && !reachable ? 'former leader' : role, goal === 'leaves' && ', leaving'],
    ],
    ['Peer address', ({ peer_address }) => peer_address, 'mono'],
    ['Version', ({ version }) => version],
    ['Entries behind', ({ applied_index }) => (applied_index === null ? null : format.number(newest - applied_index)), 'number'],
    ['Clients', ({ client_count }) => format.number(client_count), 'number'],
    ['Free disk', ({ disk_free_bytes }) => format.bytes(disk_free_bytes), 'number'],
    ['Memory', ({ memory, memory_bytes }) => format.bytes(memory?.used_bytes ?? memory_bytes), 'number'],
    ['Up for', ({ uptime_s }) => format.seconds(uptime_s), 'number'],
    [
      'Actions',
      (member) => button('Commands', () => showCommands(`Change node ${member.id}`, CHANGING, commandsFor(member))),
      'controls',
    ],
  ])
}

/** @param {Api['ClusterStatus']} cluster */
function memoryOf({ members }) {
  const reports = members.flatMap(({ id, memory }) => (memory ? [{ id, ...memory }] : []))
  const list = table(reports, [
    ['Node', ({ id }) => h('strong', '', id)],
    ['Used', ({ used_bytes }) => format.bytes(used_bytes), 'number'],
    ['Limit', ({ limit_bytes }) => format.bytes(limit_bytes), 'number'],
    ['Parts', ({ parts }) => describeParts(parts)],
  ])
  return list && section('Memory', list)
}

/** @param {Record<string, number>} parts */
const describeParts = (parts) =>
  Object.entries(parts)
    .filter(([, bytes]) => bytes > 0)
    .sort(([, one], [, other]) => other - one)
    .map(([name, bytes]) => `${name} ${format.bytes(bytes)}`.replaceAll(' ', '\u00a0'))
    .join(', ')

/** @param {Api['ClusterHistory']} history */
function chartsOf({ members, step_s }) {
  const charts = CHARTS.map(([title, read, unit]) => {
    /** @type {import('../ui/chart.js').Series[]} */
    const series = members.map(({ id, samples }) => ({
      name: `Node ${id}`,
      points: samples.map((sample) => [sample.at, read(sample)]),
    }))
    return h('div', 'card', chart(title, series, { unit, fromZero: true, gap: step_s * 1.5e6 }))
  })
  return h('div', 'charts', charts)
}

/** @param {Api['Member']} member */
const commandsFor = ({ id, role, reachable }) => ({
  'Move its clients away before a restart': reachable && `node drain ${id} --wait`,
  'Make it the leader': reachable && role === 'voter' && `leader transfer --to ${id}`,
})

/** @type {(title: string, advice: string, commands: Record<string, string | false>) => void} */
function showCommands(title, advice, commands) {
  const start = `banyanctl --endpoint ${link.base.slice(0, -1)}`
  const lines = Object.entries(commands).map(
    ([effect, command]) => command && h('div', 'field', h('span', 'label', effect), code(`${start} ${command}`)),
  )
  const other = 'A cluster without the setting “nodes” is changed with “banyanctl member add” and “banyanctl member remove”.'
  inform(title, [h('p', '', advice), h('p', 'muted', other), lines], true)
}
