// Chromium, PouchDB in Node.js and mosquitto use one node each. Measures the time from a write to its arrival.

/* global PouchDB */

import assert from 'node:assert/strict'

import { eventually, report, step, ticks } from '../support/check.mjs'
import { leaderOf, startCluster } from '../support/cluster.mjs'
import { openPouchPage } from './support/browser.mjs'
import { Link } from './support/link.mjs'
import { publisher, subscribe } from './support/mosquitto.mjs'
import { LIVE, openLocal } from './support/pouch.mjs'

/** @typedef {{phase: string, writer: string, n: number}} Sample */

// Fewer than the 250 changes after which a topic is paced.
const WRITES = Number(process.env.WRITES ?? 100)
const INTERVAL_MS = 200
const WRITERS = ['mqtt', 'chromium', 'node']
const PATHS = [['mqtt', 'mqtt'], ['mqtt', 'chromium'], ['mqtt', 'node'], ['chromium', 'mqtt'], ['node', 'mqtt']]

/**
 * All times are taken in this process, so those of Chromium include one message of its driver.
 *
 * @type {(Sample & {event: string, time: number})[]}
 */
const events = []
/** @type {(event: string, sample: any) => void} */
const record = (event, sample) => void events.push({ ...sample, event, time: performance.now() })

const page = await openPouchPage()
const nodes = await startCluster('a', 3)
await nodes[0].ctl('sync set home')
const pageNode = await leaderOf(nodes)
const [pouchNode, mqttNode] = nodes.filter((node) => node !== pageNode)
const balancer = await Link.open([pageNode.ports.http, pouchNode.ports.http])

await subscribe(mqttNode, 'home/#', (sample) => record('mqtt', sample))

const local = openLocal('node')
local.sync(pouchNode.home, LIVE)
local.changes({ live: true, include_docs: true }).on('change', ({ doc }) => record('node', doc))

await page.exposeFunction('record', record)
const inPage = await page.evaluateHandle(({ url, retryMs }) => {
  const database = new PouchDB('home')
  database.sync(url, { live: true, retry: true, back_off_function: () => retryMs })
  database.changes({ live: true, include_docs: true }).on('change', ({ doc }) => Reflect.get(window, 'record')('chromium', doc))
  return database
}, { url: balancer.home, retryMs: LIVE.back_off_function() })

/**
 * Sorted times in milliseconds.
 *
 * @type {(phase: string, writer: string, reader: string) => number[]}
 */
function latencies(phase, writer, reader) {
  const [written, arrived] = ['write', reader].map((name) => events.filter((e) => e.phase === phase && e.writer === writer && e.event === name))
  // Sync may skip a value of the device in favour of a later one.
  const maySkip = reader !== 'mqtt'
  const arrival = (/** @type {number} */ n) =>
    arrived.find((e) => e.n === n || (maySkip && e.n > n)) ?? assert.fail(`write ${n} of ${writer} has not reached ${reader}`)
  return written.map(({ n, time }) => arrival(n).time - time).sort((a, b) => a - b)
}

/** @type {(phase: string, writes: number, halfway?: () => Promise<void>) => Promise<void>} */
async function measure(phase, writes, halfway) {
  const publish = publisher(mqttNode, `home/${phase}/device`)
  for await (const n of ticks(writes * WRITERS.length, INTERVAL_MS)) {
    if (n === (writes * WRITERS.length) >> 1) await halfway?.()
    const sample = { phase, writer: WRITERS[n % WRITERS.length], n }
    const doc = { _id: `${phase}/${n}`, ...sample }
    record('write', sample)
    if (sample.writer === 'mqtt') publish(sample)
    else if (sample.writer === 'node') local.put(doc)
    else inPage.evaluate((database, doc) => database.put(doc), doc)
  }
  const times = await eventually(() => PATHS.map(([writer, reader]) => latencies(phase, writer, reader)))
  if (phase === 'warm-up') return
  for (const [index, path] of PATHS.entries()) {
    for (const percent of [50, 99, 100])
      report(`${phase}, ${path.join(' to ')}: p${percent}, ms`, [times[index][Math.ceil((writes * percent) / 100) - 1]])
  }
}

await measure('warm-up', Math.ceil(WRITES / 5))
await step('all nodes run', () => measure('steady', WRITES))
await step('the leader, which serves the page, is killed halfway', async () => {
  if ((await leaderOf(nodes)) !== pageNode) await pageNode.ctl(`leader transfer --to ${pageNode.id}`)
  return measure('failover', WRITES, () => pageNode.kill())
})
process.exit()
