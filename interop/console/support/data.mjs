// Clusters for the console, and the data in them.

import assert from 'node:assert/strict'

import { becomes, range } from '../../support/check.mjs'
import { startCluster, startPlayground, untilUpgraded } from '../../support/cluster.mjs'
import { call } from '../../support/http.mjs'

/** @typedef {{ url: string }} Server */

/** @type {(nodes: Server[]) => Promise<unknown>} */
export const untilAcquainted = (nodes) =>
  Promise.all(
    nodes.map(({ url }) => becomes(async () => (await call('GET', `${url}/v1/security/me`)).origins.length, nodes.length)),
  )

/** Starts nodes, and waits until they have all features. */
export async function startNodes(count = 3) {
  const nodes = await startCluster('console', count)
  await untilAcquainted(nodes)
  await untilUpgraded(nodes)
  return nodes
}

/** Starts the playground, and waits for the devices of its demo. */
export async function startDemo() {
  const { address, nodes } = await startPlayground()
  await untilAcquainted(nodes)
  await becomes(async () => (await call('GET', `${nodes[0].url}/v1/topics?filter=sites/+/+/+&count=true`)).count, 36)
  return { address, nodes }
}

/** @type {(node: Server, messages: object[]) => Promise<void>} */
export async function write({ url }, messages) {
  for (let at = 0; at < messages.length; at += 250) {
    const results = await call(
      'POST',
      `${url}/v1/publish`,
      messages.slice(at, at + 250).map((message) => ({ retain: true, ...message })),
    )
    for (const result of results) assert(result.revision, JSON.stringify(result))
  }
}

/** @type {(prefix: string, count: number) => { topic: string, payload: string }[]} */
export const numbered = (prefix, count) =>
  range(count).map((index) => ({ topic: `${prefix}/${String(index).padStart(5, '0')}`, payload: `value ${index}` }))

/**
 * Up to 10,000 records, without the members that every write changes.
 *
 * @type {(node: Server, filter: string) => Promise<object[]>}
 */
export async function stored({ url }, filter) {
  const { items, next } = await call(
    'GET',
    `${url}/v1/topics?filter=${encodeURIComponent(filter)}&details=true&qos=true&json=false&limit=10000`,
  )
  assert.equal(next, null)
  for (const item of items) for (const name of ['revision', 'created_revision', 'timestamp', 'publisher']) delete item[name]
  return items
}

/**
 * Gives a document of the database `home` a branch for each of `bodies`. The last one wins.
 *
 * @type {(node: Server, _id: string, bodies: object[]) => Promise<void>}
 */
export async function makeConflict({ url }, _id, bodies) {
  await call('PUT', `${url}/v1/sync/databases/home`, {})
  const docs = bodies.map((body, index) => ({ _id, _rev: `1-${`${index}c1e07b9`.repeat(4)}`, ...body }))
  await call('POST', `${url}/couch/home/_bulk_docs`, { docs, new_edits: false })
}

const CITIES = ['berlin', 'lisbon', 'nairobi', 'osaka']

/**
 * The four topics of each of `count` devices beneath `root`, such as `root/berlin/v00000/state`.
 *
 * @type {(root: string, count: number) => { topic: string, json: object }[]}
 */
export const fleet = (root, count) =>
  range(count).flatMap((index) => {
    const [city, name] = [CITIES[index % CITIES.length], `v${String(index).padStart(5, '0')}`]
    const topics = {
      meta: { plate: `${city[0].toUpperCase()} ${index}`, model: index % 3 ? 'cargo' : 'city bike' },
      state: { battery: (index * 37) % 101, km: index * 1.5, locked: index % 2 === 0 },
      desired: { interval: 30 },
      presence: index % 5 ? { online: true, user: name } : { online: false },
    }
    return Object.entries(topics).map(([level, json]) => ({ topic: `${root}/${city}/${name}/${level}`, json }))
  })
