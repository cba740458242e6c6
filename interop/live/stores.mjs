// Opens the stores that the released libraries have written. With `RECORD`, it writes those of a new release instead: see stores/README.md.

import assert from 'node:assert/strict'
import { constants, copyFileSync, readFileSync, writeFileSync } from 'node:fs'

import { becomes, PATIENCE_MS, step } from '../support/check.mjs'
import { directory } from '../support/sandbox.mjs'
import { KINDS, root, startClient } from './support/clients.mjs'
import { asAdmin, startNodes } from './support/nodes.mjs'

const RELEASES = ['0.3', '0.4', '0.5', '0.6']
const FOLDER = `${root}interop/live/stores`

/** 68 years, so that the recorded values do not expire. */
const LIFETIME_S = 2 ** 31 - 1
const DESCRIBED = { contentType: 'text/x-note', properties: { site: 'Köln', unit: ['l', 'ml'] }, expiresIn: LIFETIME_S }
/** The values of the stored copy, and the queued writes: the last level of the topic, the value, and the options. */
const COPIED = [
  ['copied-bytes', { $bytes: [0, 255, 1] }, {}],
  ['copied-described', 'drei Liter', DESCRIBED],
  ['copied-json', { water: 3 }, {}],
]
const UNANSWERED = ['queued-and-sent', { water: 4 }, {}]
const AFTER_A_CONNECTION = [
  ['queued-bytes', { $bytes: [255, 0, 2] }, {}],
  ['queued-described', 'fünf Liter', DESCRIBED],
  ['queued-twice', 'second', {}],
]
const WITHOUT_A_CONNECTION = ['queued-unconnected', [6], {}]
const QUEUED = [UNANSWERED, ...AFTER_A_CONNECTION, WITHOUT_A_CONNECTION]
const DELETED = 'queued-deletion'

const [node] = await startNodes('stores', 1)

/** `name` is that of the store, and the first level of its topics. */
const open = ({ call, urls }, name) => call('connect', urls, { username: 'ann', store: name, timeout: PATIENCE_MS })

const itemsAt = async (name) => (await asAdmin(node, 'GET', `topics?prefix=${name}`)).items

/** Fills the store `name` with a copy, and with queued writes in each of their states. */
async function fill(client, name) {
  const { call, relay } = client
  const enqueue = ([level, value, options]) => call('queue.put', `${name}/${level}`, value, options)
  await open(client, name)
  for (const [level, value, options] of COPIED) await call('put', `${name}/${level}`, value, options)
  await call('live', 'copy', `${name}/#`)
  await call('ready', 'copy')

  relay.mute()
  await enqueue(UNANSWERED)
  await becomes(async () => (await itemsAt(name)).length, COPIED.length + 1)
  relay.offline()
  await becomes(() => call('state'), 'offline')
  await enqueue(['queued-twice', 'first', {}])
  for (const write of AFTER_A_CONNECTION) await enqueue(write)
  await call('queue.delete', `${name}/${DELETED}`)
  await call('close')

  await open(client, name)
  await enqueue(WITHOUT_A_CONNECTION)
  await call('close')
}

async function save({ page }, name) {
  if (!page) return copyFileSync(`${directory}/${name}`, `${FOLDER}/${name}.sqlite`, constants.COPYFILE_EXCL)
  const { origins } = await page.context().storageState({ indexedDB: true })
  writeFileSync(`${FOLDER}/${name}.json`, `${JSON.stringify(origins[0].indexedDB)}\n`, { flag: 'wx' })
}

async function load({ page }, name) {
  if (!page) return copyFileSync(`${FOLDER}/${name}.sqlite`, `${directory}/${name}`)
  const indexedDB = JSON.parse(readFileSync(`${FOLDER}/${name}.json`, 'utf8'))
  await page
    .context()
    .setStorageState({ cookies: [], origins: [{ origin: new URL(page.url()).origin, localStorage: [], indexedDB }] })
}

/** Allows for the delay between a call and its answer while the store was recorded. */
function assertClose(timeMs, expectedMs, what) {
  assert(Math.abs(timeMs - expectedMs) < 10_000, `${what} is ${timeMs} instead of ${expectedMs}`)
}

function assertRecords(records, expected, name) {
  assert.deepEqual(
    records.map(({ topic, value, properties }) => [topic, value, properties]),
    expected.map(([level, value, { properties = {} }]) => [`${name}/${level}`, value, properties]),
  )
  for (const [index, { topic, contentType, timestamp, expiresAt }] of records.entries()) {
    const [, , options] = expected[index]
    if (options === DESCRIBED) {
      assert.equal(contentType, DESCRIBED.contentType, topic)
      assertClose(Date.parse(expiresAt), Date.parse(timestamp) + LIFETIME_S * 1000, `the expiry of ${topic}`)
    } else assert.equal(expiresAt, null, topic)
  }
}

async function check(client, name) {
  const { call, relay } = client
  // The queued deletion must be newer than this value.
  await asAdmin(node, 'POST', 'publish', { topic: `${name}/${DELETED}`, json: 1, retain: true, timestamp: Date.UTC(2020) * 1000 })
  relay.offline()
  await load(client, name)
  await open(client, name)
  await call('live', 'copy', `${name}/#`)
  await call('ready', 'copy')
  const offline = await call('records', 'copy')
  assertRecords(offline, [...COPIED, ...QUEUED], name)
  const queued = offline.filter(({ pending }) => pending)
  assert.deepEqual([queued.length, await call('queue.size')], [QUEUED.length, QUEUED.length + 1])

  relay.online()
  await call('queue.flushed')
  // This cluster is not that of the stored copy, so it has only the queued values.
  const written = await call('list', `${name}/#`)
  assertRecords(written, QUEUED, name)
  for (const [index, { topic, bytes, contentType, timestamp }] of written.entries()) {
    assert.deepEqual([bytes, contentType], [queued[index].bytes, queued[index].contentType], topic)
    assertClose(Date.parse(timestamp), Date.parse(queued[index].timestamp), `the time of ${topic}`)
  }
  await becomes(
    async () => (await call('records', 'copy')).map(({ topic }) => topic),
    queued.map(({ topic }) => topic),
  )
  assert.deepEqual([await call('refusals'), await call('reports', 'error')], [[], []])
  await call('close')
}

const { RECORD } = process.env
for (const kind of KINDS) {
  const client = await startClient(kind, [node])
  if (RECORD) {
    const name = `${RECORD}-${kind}`
    await step(`record ${name}`, () => fill(client, name).then(() => save(client, name)))
    continue
  }
  for (const release of RELEASES) await step(`${kind}: the store of ${release}`, () => check(client, `${release}-${kind}`))
}
process.exit()
