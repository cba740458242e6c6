// Mixed messages into PostgreSQL, through a sink of each mode, while nodes, the server and connections fail; then both sides are restored.

import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'

import { becomes, eventually, range, step } from '../support/check.mjs'
import { startCluster, untilUpgraded } from '../support/cluster.mjs'
import { directory, freePort } from '../support/sandbox.mjs'
import { Postgres } from './postgres.mjs'

/** @import { Node } from '../support/cluster.mjs' */

const MESSAGES = Number(process.env.MESSAGES ?? 100_000)
/** The operations of a transaction. No divisor of a batch, so that transactions span batches. */
const STEP = 130

const postgres = await Postgres.create()
let nodes = await startCluster('plant', 3)
await untilUpgraded(nodes)

// The sinks connect through this proxy. The server answers a statement after its commit.
let answersToCut = 0
const proxy = createServer((client) => {
  const server = connect(postgres.port, '127.0.0.1')
  let hasRows = false
  client.on('data', (bytes) => (hasRows ||= bytes.includes('plant/')))
  server.on('data', (bytes) => {
    if (hasRows && answersToCut > 0) {
      answersToCut--
      return client.destroy()
    }
    hasRows = false
    client.write(bytes)
  })
  for (const [one, other] of [
    [client, server],
    [server, client],
  ])
    one.on('error', () => {}).on('close', () => other.destroy())
  client.pipe(server)
})
const port = await freePort()
await once(proxy.listen(port, '127.0.0.1'), 'listening')

async function addSinks() {
  const target = `plant/# --to postgres://banyan@127.0.0.1:${port}/iot?sslmode=disable --password-file pw`
  await nodes[0].ctl(`sink set archive ${target} --table readings`)
  await nodes[0].ctl(`sink set copy ${target} --table plant --state`)
}

/** @type {string[]} each message that was committed, as the table must have it */
const log = []
/** @type {Set<string>} */
const present = new Set()
/** @type {Node | undefined} */
let absent

const serving = () => nodes.filter((node) => node !== absent)

async function transact() {
  const then = range(STEP).map(() => {
    const [number, payload] = [log.length, String(log.length)]
    const topic = `plant/${(number * 7919) % 3001}`
    const kind = number % 3 === 0 ? 'event' : number % 7 === 0 && present.delete(topic) ? 'deletion' : 'value'
    if (kind === 'value') present.add(topic)
    log.push(`${kind}|${topic}|${kind === 'deletion' ? '' : payload}`)
    return kind === 'deletion' ? { delete: { topic } } : { [kind === 'event' ? 'publish' : 'put']: { topic, payload, qos: 1 } }
  })
  const request = { method: 'POST', headers: { 'Idempotency-Key': randomUUID() }, body: JSON.stringify({ then }) }
  await eventually(async () => {
    const answer = await fetch(`${serving()[0].url}/v1/transactions`, { ...request, signal: AbortSignal.timeout(5000) })
    assert(answer.ok, await answer.text())
  })
}

/** @param {number} count */
async function publish(count) {
  for (const end = log.length + count; log.length < end;) await transact()
}

/** @type {(fault: () => Promise<string | void>) => Promise<string | void>} */
async function underTraffic(fault) {
  await publish(MESSAGES / 16)
  return (await Promise.all([fault(), publish((MESSAGES * 3) / 16)]))[0]
}

/** @param {string} name */
const sink = (name) => serving()[0].get(`sinks/${name}`)

/** @param {string} name */
async function runnerOf(name) {
  const { node } = await sink(name)
  return nodes.find(({ id }) => id === node) ?? assert.fail('no node')
}

/** @param {string} name */
async function untilTakenOver(name) {
  const start = Date.now()
  await eventually(async () => assert.notEqual(await runnerOf(name), absent))
  const seconds = (Date.now() - start) / 1000
  await transact()
  await untilSent()
  return `taken over after ${seconds.toFixed(1)} s`
}

const untilSent = () =>
  becomes(async () => (await serving()[0].get('sinks')).items.map((/** @type {any} */ one) => one.waiting), [0, 0])

/** @param {string[]} expected */
async function assertTables(expected) {
  await untilSent()
  const query = `SELECT kind, topic, CASE WHEN kind <> 'gap' THEN convert_from(payload, 'UTF8') END FROM readings ORDER BY arrival`
  await becomes(() => postgres.count('readings'), expected.length, 20).catch(() => {})
  await postgres.psql(['-c', query, '-o', 'rows'])
  const rows = readFileSync(join(directory, 'rows'), 'utf8').trim().split('\n')
  const wrong = rows.findIndex((row, index) => row !== expected[index])
  assert.deepEqual([rows.length, rows[wrong]], [expected.length, expected[wrong]], `row ${wrong}`)

  const exported = (await serving()[0].ctl('export'))
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line))
  const values = exported.filter((item) => item.topic).map(({ topic, payload }) => `${topic}|${payload}`)
  assert(values.length > 0)
  const table = async () => (await postgres.sql(`SELECT topic, convert_from(payload, 'UTF8') FROM plant`)).split('\n').sort()
  await becomes(table, values.sort())
  return `${rows.length} rows, ${values.length} values`
}

await addSinks()
await postgres.sql('ALTER TABLE readings ADD arrival bigint GENERATED ALWAYS AS IDENTITY')

await step('the node of a sink is killed', async () => {
  await underTraffic(async () => void (await (absent = await runnerOf('archive')).kill()))
  await untilTakenOver('archive')
  await absent?.start()
  absent = undefined
  return assertTables(log)
})

await step('the server crashes', async () => {
  await underTraffic(() => postgres.stop())
  await becomes(async () => (await sink('archive')).state, 'waiting')
  await postgres.start()
  return assertTables(log)
})

await step('the answers to commits are cut', async () => {
  await underTraffic(async () => void (answersToCut = 4))
  const result = await assertTables(log)
  assert.equal(answersToCut, 0)
  return result
})

for (const name of ['archive', 'copy']) {
  await step(`the node of the sink ${name} is paused until another has taken over`, async () => {
    await publish(MESSAGES / 16)
    absent = await runnerOf(name)
    absent.process?.kill('SIGSTOP')
    const result = await untilTakenOver(name)
    absent.process?.kill('SIGCONT')
    await publish(MESSAGES / 16)
    absent = undefined
    return `${result}; ${await assertTables(log)}`
  })
}

await step('the server is restored', async () => {
  await postgres.stop()
  await postgres.shell('cp -a data earlier')
  await postgres.start()
  const kept = log.length
  await publish(2000)
  await assertTables(log)
  await postgres.stop()
  await postgres.shell('rm -r data; mv earlier data')
  await postgres.start()
  // Without a further message.
  log.splice(kept, Infinity, 'gap||')
  await becomes(() => postgres.count(`readings WHERE kind = 'gap'`), 1)
  const gap = `SELECT (r.json -> 'from')::bigint <= (SELECT max(revision) + 1 FROM readings WHERE kind <> 'gap'), r.json ->> 'reason'`
  assert.equal(await postgres.sql(`${gap} FROM readings r WHERE kind = 'gap'`), 't|target')
  await eventually(async () => assert.match(JSON.stringify(await nodes[0].get('cluster')), /sink-gap/))
  await publish(1000)
  return assertTables(log)
})

await step('the cluster is restored', async () => {
  // The backup has messages that the table gets afterwards.
  await nodes[0].ctl('sink pause archive')
  await publish(1000)
  await nodes[0].ctl('snapshot save backup')
  await nodes[0].ctl('sink run archive')
  await publish(2000)
  await assertTables(log)
  await Promise.all(nodes.map((node) => node.kill()))
  nodes = await startCluster('restored', 1, 'backup')
  assert.deepEqual([(await sink('archive')).state, (await sink('copy')).state], ['paused', 'paused'])
  await nodes[0].ctl('sink run archive')
  await eventually(async () => assert.match((await sink('archive')).error, /add the sink again/))
  await addSinks()
  await assertTables(log)
  present.clear()
  await publish(1000)
  return assertTables(log)
})

process.exit()
