// Clusters for the console, and the data in them.

import assert from 'node:assert/strict'

import { becomes, eventually, range } from '../../support/check.mjs'
import { startCluster, untilUpgraded } from '../../support/cluster.mjs'
import { call } from '../../support/http.mjs'
import { freePort, launch } from '../../support/sandbox.mjs'

/** @typedef {{ url: string }} Server */

/** @type {(nodes: Server[]) => Promise<unknown>} */
export const untilAcquainted = (nodes) =>
  Promise.all(
    nodes.map(({ url }) => becomes(async () => (await call('GET', `${url}/v1/security/me`)).origins.length, nodes.length)),
  )

/** Starts three nodes, and waits until they have all features. */
export async function startNodes() {
  const nodes = await startCluster('console', 3)
  await untilAcquainted(nodes)
  await untilUpgraded(nodes)
  return nodes
}

/** Starts `banyan playground --demo`, and reads its output as a user would. */
export async function startDemo() {
  const ports = await Promise.all(range(9).map(freePort))
  const flags = ['http', 'mqtt', 'peer'].map((name, index) => `--${name}=${ports[3 * index]}`)
  let output = ''
  launch('banyan', ['playground', '--demo', ...flags], ['ignore', 'pipe', 'inherit']).stdout?.on(
    'data',
    (text) => (output += text),
  )
  /** @type {(pattern: RegExp) => Promise<string>} */
  const printed = (pattern) => eventually(() => pattern.exec(output)?.[1] ?? assert.fail(`no ${pattern} in: ${output}`))
  const address = await printed(/^Console: (\S+)/m)
  const pids = new Map()
  for (const index of range(3)) pids.set(index, Number(await printed(new RegExp(`^ +${index + 1} +(\\d+) `, 'm'))))
  // The nodes would stop by themselves, but write to their directory while it is being removed.
  process.prependListener('exit', () => pids.forEach((pid) => process.kill(pid, 'SIGKILL')))
  const nodes = range(3).map((index) => ({
    url: `http://127.0.0.1:${ports[0] + index}`,
    kill: async () => process.kill(pids.get(index), 'SIGKILL') && pids.delete(index),
    start: async () =>
      launch('sh', ['-c', `exec ${await printed(new RegExp(`node ${index + 1} .*To restart.*\n\n(.*)\n`))}`], 'ignore'),
  }))
  await untilAcquainted(nodes)
  await becomes(async () => (await call('GET', `${nodes[0].url}/v1/topics?prefix=sites&count=true`)).count, 36)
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
