// Copies and counters while connections are cut and nodes are killed.

import assert from 'node:assert/strict'
import { setTimeout } from 'node:timers/promises'

import { eventually, PATIENCE_MS, range, step } from '../support/check.mjs'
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
for (const { call, urls } of clients) await call('connect', urls, { timeout: PATIENCE_MS })

/**
 * `work` reports its progress in rounds, which pace the faults: by the clock, a slow machine would get more of them, and become
 * slower still. Every other kill is that of the leader.
 */
async function duringFaults(work) {
  let [rounds, isDone] = [0, false]
  async function repeat(pauseRounds, fault) {
    let count = 0
    while (!isDone) {
      await fault(count++)
      const due = rounds + 1 + below(2 * pauseRounds)
      while (!isDone && rounds < due) await setTimeout(below(100))
    }
    return count
  }
  const [, cuts, kills] = await Promise.all([
    work((part) => (rounds += part)).then(() => (isDone = true)),
    repeat(2, () => anyOf(clients).relay.cut()),
    repeat(30, async (count) => {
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
  for (const state of states) {
    // A copy may lose an expired value before the cluster deletes it, but must not show the value before it.
    const records = items
      .filter(({ topic, expires_at }) => state.fromChanges.has(topic) || !expires_at || expires_at > Date.now() * 1000)
      .map(({ topic, json, payload, revision }) => [topic, json ?? JSON.parse(payload), revision])
    assert.deepEqual(state, { kind: state.kind, fromChanges: new Map(records), records })
  }
}

for (const { call } of clients) await call('live', 'copy', 'in/#')
await step(`all copies and their changes equal the cluster in ${ROUNDS} pauses`, () =>
  duringFaults(async (advance) => {
    for (let round = 0; round < ROUNDS; round++) {
      await Promise.all(range(4).map(writeSome))
      await compare()
      advance(1)
    }
  }),
)
await step(`four clients count to ${4 * ROUNDS}`, async () => {
  async function count({ call }, advance) {
    for (let round = 0; round < ROUNDS; round++) {
      await call('increment', 'count', 1)
      advance(1 / clients.length)
    }
  }
  const faults = await duringFaults((advance) => Promise.all(clients.map((client) => count(client, advance))))
  assert.equal(await nodes[0].get('topics/count'), 4 * ROUNDS)
  return faults
})
process.exit()
