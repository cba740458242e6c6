// Copies and counters while connections are cut and nodes are killed.

import assert from 'node:assert/strict'
import { setTimeout } from 'node:timers/promises'

import { eventually, range, step } from '../support/check.mjs'
import { leaderOf } from '../support/cluster.mjs'
import { call } from '../support/http.mjs'
import { KINDS, startClient } from './support/clients.mjs'
import { startNodes } from './support/nodes.mjs'

const ROUNDS = Number(process.env.ROUNDS ?? 1000)
let seed = Number(process.env.SEED ?? 1)
const below = (bound) => (seed = (seed * 48271) % 2147483647) % bound
const anyOf = (items) => items[below(items.length)]
const anyTopic = () => `${anyOf(['in', 'in', 'out'])}/${below(5)}/${below(10)}`

const nodes = await startNodes('churn', 3)
const clients = []
for (const index of range(4)) clients.push(await startClient(KINDS[index % KINDS.length], nodes))
for (const { call, urls } of clients) await call('connect', urls, { timeout: 60_000 })

/** Every other kill is that of the leader. */
async function duringFaults(work) {
  let isDone = false
  async function repeat(pauseMs, fault) {
    let count = 0
    for (; !isDone; await setTimeout(below(2 * pauseMs))) await fault(count++)
    return count
  }
  const [, cuts, kills] = await Promise.all([
    work().then(() => (isDone = true)),
    repeat(200, () => anyOf(clients).relay.cut()),
    repeat(4000, async (count) => {
      const node = count % 2 ? anyOf(nodes) : await leaderOf(nodes)
      await node.kill()
      await node.start()
    }),
  ])
  return `${cuts} cuts, ${kills} kills`
}

const message = (fields) => ['publish', { topic: anyTopic(), retain: true, ...fields }]
const WRITES = [
  () => message({ json: [below(1e6)] }),
  () => message({ json: [below(1e6)], expiry_s: 1 }),
  () => message({ payload: '' }),
  () => [
    'transactions',
    {
      then: [...new Set(range(6).map(anyTopic))].map((topic) =>
        below(3) ? { put: { topic, json: [below(1e6)] } } : { delete: { topic } },
      ),
    },
  ],
]

async function writeSome(writer) {
  for (let left = 1 + below(4); left--;) {
    const [path, body] = anyOf(WRITES)()
    await eventually(() => call('POST', `${nodes[writer++ % 3].url}/v1/${path}`, body))
  }
}

const list = () => eventually(() => anyOf(nodes).get('topics?prefix=in'))
const replayed = new Map(clients.map((client) => [client, new Map()]))

async function stateOf(client) {
  await client.call('sync', 'copy')
  const fromChanges = replayed.get(client)
  for (const [topic, value] of await client.call('read', 'copy')) {
    if (value === null) assert(fromChanges.delete(topic), `${client.kind}: ${topic} is deleted twice`)
    else fromChanges.set(topic, value)
  }
  const records = await client.call('records', 'copy')
  return { kind: client.kind, fromChanges, records: records.map(({ topic, value, revision }) => [topic, value, revision]) }
}

async function compare() {
  const { items, revision } = await list()
  const states = await Promise.all(clients.map(stateOf))
  // A value has expired meanwhile, or a write at a killed node has arrived late.
  if ((await list()).revision !== revision) return compare()
  const records = items.map(({ topic, json, payload, revision }) => [topic, json ?? JSON.parse(payload), revision])
  for (const state of states) assert.deepEqual(state, { kind: state.kind, fromChanges: new Map(records), records })
}

for (const { call } of clients) await call('live', 'copy', 'in/#')
await step(`all copies and their changes equal the cluster in ${ROUNDS} pauses`, () =>
  duringFaults(async () => {
    for (let round = 0; round < ROUNDS; round++) {
      await Promise.all(range(4).map(writeSome))
      await compare()
    }
  }),
)
await step(`four clients count to ${4 * ROUNDS}`, async () => {
  const faults = await duringFaults(() => Promise.all(clients.map(({ call }) => call('increment', 'count', ROUNDS))))
  assert.equal(await nodes[0].get('topics/count'), 4 * ROUNDS)
  return faults
})
process.exit()
