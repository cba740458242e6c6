// Messages of all kinds and QoS go to targets that fail in different ways, and a node is killed. The numbers of each sink must add up.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { setTimeout } from 'node:timers/promises'

import mqtt from 'mqtt'

import { becomes, eventually, range, step } from '../support/check.mjs'
import { leaderOf, startCluster, untilUpgraded } from '../support/cluster.mjs'
import { directory, freePort } from '../support/sandbox.mjs'
import { COLUMNS, Postgres } from './postgres.mjs'

/** @typedef {{ kind: string, topic: string, payload?: string | null }} Item */
/** @typedef {{ name: string, filter: string, has: () => Promise<string[]>, retried: number }} Target */

const MESSAGES = Number(process.env.MESSAGES ?? 20_000)
/** The messages in flight. */
const STEP = 200
const ITEM_MS = 10
const GATEWAY_MS = 3000

const postgres = await Postgres.create()
const pooler = await postgres.startPooler(2)
const nodes = await startCluster('plant', 3)
await untilUpgraded(nodes)
let [survivor] = nodes

/** @type {(item: Item) => string} */
const keyOf = ({ kind, topic, payload }) => `${kind}|${topic}|${payload ?? ''}`
/** @type {Map<string, { topic: string, cause: string }>} each message, with any cause for which a sink may drop it */
const messages = new Map()
/** @type {Target[]} */
const targets = []
let isRepaired = false

/** @param {string} name */
const sink = (name) => survivor.get(`sinks/${name}`)

/** @type {(name: string, flags?: string) => Promise<void>} */
async function addTable(name, flags = '') {
  await postgres.sql(`SET ROLE banyan; CREATE TABLE ${name} (${COLUMNS}, CONSTRAINT picky CHECK (payload NOT LIKE 'refused%'));
    ALTER TABLE ${name} ALTER topic SET NOT NULL`)
  await survivor.ctl(`sink set ${name} plant/# --to ${pooler} --table ${name} --password-file pw ${flags}`.trim())
  const has = async () => {
    await postgres.psql(['-c', `SELECT kind, topic, convert_from(payload, 'UTF8') FROM ${name}`, '-o', name])
    return readFileSync(join(directory, name), 'utf8').split('\n').slice(0, -1)
  }
  targets.push({ name, filter: 'plant/#', has, retried: 0 })
}

/** @type {(name: string, filter: string, flags: string, statusOf: (items: Item[]) => number | Promise<number>) => Promise<any>} */
async function addWebhook(name, filter, flags, statusOf) {
  const [port, received] = [await freePort(), new Set()]
  const server = createServer(async (request, response) => {
    const items = /** @type {Item[]} */ (await json(request).catch(() => []))
    const status = await statusOf(items)
    if (status === 204) for (const item of items) if (item.kind !== 'gap') received.add(keyOf(item))
    response.writeHead(status).end()
  })
  const start = () => once(server.listen(port, '127.0.0.1'), 'listening')
  await start()
  await survivor.ctl(`sink set ${name} ${filter} --to http://127.0.0.1:${port}/ ${flags}`.trim())
  targets.push({ name, filter, has: async () => [...received], retried: 0 })
  return { start, stop: () => server.close().closeAllConnections() }
}

/** @type {(word: string, status: number) => (items: Item[]) => number} */
const failingAt = (word, status) => (items) =>
  !isRepaired && items.some(({ payload }) => payload?.startsWith(word)) ? status : 204

/**
 * Ten consecutive messages have one of each role. The QoS has another period, so each role has each QoS.
 *
 * @type {(number: number, qosMin: number) => Promise<unknown>}
 */
function send(number, qosMin) {
  const [ten, role] = [Math.floor(number / 10), number % 10]
  const word = role < 2 && ten % 200 === 100 + role ? 'refused ' : number === MESSAGES / 2 ? 'poison ' : ''
  const {
    kind,
    name,
    cause = '',
    ...properties
  } = [
    { kind: 'value', name: 'level' },
    { kind: 'event', name: 'alarm' },
    { kind: 'value', name: 'level' },
    { kind: 'value', name: 'level', cause: 'late', userProperties: { timestamp: '1700000000' } },
    { kind: 'value', name: 'order' },
    { kind: 'deletion', name: 'order' },
    { kind: 'value', name: 'lease', messageExpiryInterval: 2 },
    { kind: 'event', name: 'offer', cause: 'expired', messageExpiryInterval: 2 },
    { kind: 'event', name: 'level' },
    { kind: 'event', name: 'alarm' },
  ][role]
  const [topic, payload] = [`plant/${ten % 10}/${ten}/${name}`, kind === 'deletion' ? '' : `${word}${number}`]
  messages.set(keyOf({ kind, topic, payload }), { topic, cause })
  if (name === 'lease') messages.set(keyOf({ kind: 'deletion', topic }), { topic, cause: '' })
  const qos = /** @type {0 | 1 | 2} */ (Math.max(qosMin, (number + 1) % STEP === 0 ? 1 : number % 3))
  return publisher.publishAsync(topic, payload, { qos, retain: kind !== 'event', properties })
}

let published = 0

/** Each step ends with an acknowledged message, so those of QoS 0 before it have arrived. */
async function publish(count = STEP, qosMin = 0) {
  for (const end = published + count; published < end;) await Promise.all(range(STEP).map(() => send(published++, qosMin)))
}

/**
 * Waits until the numbers of a sink agree with its messages and with its target. Returns them.
 *
 * @type {(target: Target, expected: { isStuck?: boolean, letters: number }) => Promise<object>}
 */
const untilExact = ({ name, filter, has, retried }, { isStuck = false, letters }) =>
  eventually(async () => {
    const { counts, waiting, waiting_is_partial, stored_letters, error } = await sink(name)
    const matching = new Map([...messages].filter(([, { topic }]) => topic.startsWith(filter.slice(0, -1))))
    const { delivered, dead_letters, dropped } = counts
    const numbers = { matching: matching.size, retried, delivered, waiting, dead_letters, ...dropped }
    const context = `${name}: ${JSON.stringify({ ...numbers, error })}`
    assert.deepEqual([waiting > 0, waiting_is_partial, stored_letters], [isStuck, false, letters], context)
    const droppedSum = Object.values(dropped).reduce((sum, count) => sum + count, 0)
    assert.equal(delivered + waiting + dead_letters + droppedSum, matching.size + retried, context)
    assert.equal(dead_letters, letters + retried, context)

    const keys = await has()
    for (const key of keys) assert(matching.delete(key), `${name} has ${key} twice, or it was not published`)
    assert.equal(delivered, keys.length, `${context}, but the target has ${keys.length}`)
    if (!isStuck) {
      const lacking = (/** @type {string} */ cause) => [...matching.values()].filter((one) => one.cause === cause).length
      const causes = [lacking(''), lacking('late'), lacking('expired')]
      assert.deepEqual(causes, [letters, dropped.late ?? 0, dropped.expired ?? 0], `${context}, but the target lacks ${causes}`)
    }
    return numbers
  })

/** @param {Record<string, { isStuck?: boolean, letters: number }>} expected */
async function printExact(expected) {
  const rows = []
  for (const target of targets) rows.push([target.name, await untilExact(target, expected[target.name] ?? { letters: 0 })])
  console.table(Object.fromEntries(rows))
}

/** @type {(name: string, word: string, index: number) => Promise<void>} */
function untilStuckAt(name, word, index) {
  const [, { topic }] = [...messages].filter(([key]) => key.includes(word))[index]
  return becomes(async () => (await sink(name)).failing?.topic, topic)
}

const alarms = async () => JSON.stringify(await survivor.get('cluster'))

await addTable('archive', '--skip-refused')
await addTable('strict')
await addWebhook('poisoned', 'plant/#', '', failingAt('poison', 500))
await addWebhook('picky', 'plant/#', '--skip-refused --send-late', failingAt('refused', 422))
const absent = await addWebhook('absent', 'plant/#', '', () => 204)
let timeouts = 0
// A tenth of the messages, because all would take four minutes.
await addWebhook('slow', 'plant/7/#', '', async ({ length }) => {
  await setTimeout(Math.min(length * ITEM_MS, GATEWAY_MS))
  if (length * ITEM_MS < GATEWAY_MS) return 204
  timeouts++
  return 504
})

// The node to be killed is the leader, and is writing to a table.
const victim = await eventually(async () => {
  const { node } = await sink('archive')
  return nodes.find(({ id }) => id === node) ?? assert.fail('no node')
})
if ((await leaderOf(nodes)) !== victim) await survivor.ctl(`leader transfer --to ${victim.id}`)
survivor = nodes[victim.id % nodes.length]
const publisher = await mqtt.connectAsync(`mqtt://127.0.0.1:${survivor.ports.mqtt}`, { protocolVersion: 5, reconnectPeriod: 0 })

await step(`${MESSAGES} messages, with a pause, an outage and the loss of the leader`, async () => {
  await survivor.ctl('sink pause slow')
  await publish(MESSAGES / 4)
  absent.stop()
  await publish(MESSAGES / 4)
  await survivor.ctl('sink run slow')
  /** @type {{ name: string, node: number }[]} */
  const sinks = (await survivor.get('sinks')).items
  const moved = sinks.filter(({ node }) => node === victim.id).map(({ name }) => name)
  // QoS 0 promises nothing for a message that is not in the log when the leader is lost.
  await Promise.all([publish(2 * STEP, 1), victim.kill()])
  await publish(MESSAGES - published)
  await absent.start()
  await survivor.ctl('sink run absent')
  return `the leader ran ${moved.join(' and ')}`
})
const refusedCount = [...messages.keys()].filter((key) => key.includes('refused')).length
const skipping = { archive: { letters: refusedCount }, picky: { letters: refusedCount } }

await step('each message is delivered, waiting, a dead letter or dropped', async () => {
  await untilStuckAt('strict', 'refused', 0)
  await untilStuckAt('poisoned', 'poison', 0)
  await printExact({ ...skipping, strict: { isStuck: true, letters: 0 }, poisoned: { isStuck: true, letters: 0 } })
  assert(timeouts > 0)
  for (const alarm of [/dead-letters/, /messages-dropped/]) await eventually(async () => assert.match(await alarms(), alarm))
  return `${timeouts} timeouts of the gateway`
})

await step('sink skip makes one dead letter', async () => {
  for (const name of ['strict', 'poisoned']) await survivor.ctl(`sink skip ${name} --yes`)
  await untilStuckAt('strict', 'refused', 1)
  await printExact({ ...skipping, strict: { isStuck: true, letters: 1 }, poisoned: { letters: 1 } })
})

await step('after the repair, sink retry sends the dead letters to their sink only', async () => {
  isRepaired = true
  await victim.start()
  await postgres.sql('ALTER TABLE archive DROP CONSTRAINT picky; ALTER TABLE strict DROP CONSTRAINT picky')
  await survivor.ctl('sink run strict')
  for (const target of targets) {
    target.retried = (await sink(target.name)).stored_letters
    if (target.retried > 0) await survivor.ctl(`sink retry ${target.name}`)
  }
  await printExact({})
  await eventually(async () => assert.doesNotMatch(await alarms(), /dead-letters/))
})

process.exit()
