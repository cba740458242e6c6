// Three linked clusters of three nodes with devices, PouchDBs and faults.

import assert from 'node:assert/strict'
import { randomInt } from 'node:crypto'

import { eventually, step, ticks } from '../support/check.mjs'
import { equalDigests, startCluster } from '../support/cluster.mjs'
import { injectFaults, pick } from './support/faults.mjs'
import { Link } from './support/link.mjs'
import { publish } from './support/mosquitto.mjs'
import { LIVE, edit, equalContents, openLocal, openRemote } from './support/pouch.mjs'
import { silence } from './support/traffic.mjs'

/** @import { Node } from '../support/cluster.mjs' */

const SECONDS = Number(process.env.DURATION ?? 1200)
const SITES = ['site-a', 'site-b', 'site-c']
// Longer than the longest wait of a job after an error.
const HEALING_S = 360

const clusters = await Promise.all(SITES.map((site) => startCluster(site, 3)))
const endpoints = clusters.map(([node]) => node)
const balancers = () => Promise.all(clusters.map((nodes) => Link.open(nodes.map(({ ports }) => ports.http))))
const [jobLinks, clientLinks] = [await balancers(), await balancers()]
const pouches = SITES.map(openLocal)

/**
 * Ids that were written once, and acknowledged.
 *
 * @type {string[]}
 */
const unique = []

/** @type {(site: number, command: string) => Promise<void>} */
async function show(site, command) {
  process.stdout.write(`${SITES[site]}$ banyanctl ${command}\n${await endpoints[site].ctl(command)}`)
}

/**
 * Three of four writes go to 100 lamps that all writers share.
 *
 * @type {(writer: string, perSecond: number, write: (id: string, value: object | null) => Promise<unknown>) => Promise<string>}
 */
async function load(writer, perSecond, write) {
  const writes = []
  for await (const n of ticks(SECONDS * perSecond, 1000 / perSecond)) {
    const [id, value] = [`${writer}/${n}`, { writer, n }]
    const done = n % 4 ? write(`lamps/${randomInt(100)}`, randomInt(20) ? value : null) : write(id, value).then(() => unique.push(id))
    writes.push(done.then(() => true, () => false))
  }
  return `${(await Promise.all(writes)).filter(Boolean).length} of ${writes.length} ${writer} acknowledged`
}

/** @type {(node: Node, query?: string) => Promise<Record<string, unknown>>} */
async function values(node, query = 'filter=home/%23') {
  /** @type {{items: {topic: string, payload: string}[], next?: string}} */
  const { items, next } = await node.get(`topics?json=false&limit=1000&${query}`)
  return { ...Object.fromEntries(items.map(({ topic, payload }) => [topic, payload])), ...(next ? await values(node, `cursor=${next}`) : {}) }
}

async function jobsInSync() {
  for (const node of endpoints) await eventually(async () => assert.match(await node.ctl('sync job list'), / running .* yes\b/), HEALING_S)
}

await step('each pair is linked', async () => {
  for (const site of SITES.keys()) await show(site, 'sync set home')
  for (const site of SITES.keys()) {
    const next = (site + 1) % SITES.length
    await show(site, `sync job set ${SITES[next]} --database home --remote ${jobLinks[next].home}`)
    pouches[site].sync(clientLinks[site].home, LIVE)
  }
  await publish(endpoints[0], 'home/lamps/0', { on: true })
  await equalDigests(endpoints)
  await jobsInSync()
  for (const site of SITES.keys()) await show(site, 'sync job list')
})

await step('writes and faults', async () => {
  const reports = await Promise.all([
    load('values', 6, (id, value) => publish(pick(clusters.flat()), `home/${id}`, value)),
    load('edits', 1, (id, value) => edit(pick(pouches), id, value ?? { _deleted: true })),
    injectFaults(clusters, jobLinks, clientLinks, SECONDS),
  ])
  return reports.join('; ')
})

await step('all nodes have the same digest', () => equalDigests(clusters.flat(), HEALING_S))
await step('clusters and PouchDBs have the same branches', () => equalContents([...endpoints.map(({ home }) => openRemote(home)), ...pouches]))

await step('the topics are equal, and none is lost', async () => {
  const [first, ...others] = await Promise.all(endpoints.map((node) => values(node)))
  for (const other of others) assert.deepEqual(other, first)
  assert.deepEqual(unique.filter((id) => !first[`home/${id}`]), [])
  return `${Object.keys(first).length} topics`
})

await step('all jobs run and are in sync', jobsInSync)
await step('the links are silent for 30 s', () => silence(jobLinks, 30))
for (const site of SITES.keys()) await show(site, 'sync status')
process.exit()
