// CouchDB's replicator and Banyan's jobs copy odd values, and feeds pass through nginx.

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'

import { becomes, eventually, PATIENCE_MS } from '../support/check.mjs'
import { directory } from '../support/sandbox.mjs'
import { PASSWORD, startBanyan, startCouchDb, startNginx } from './support/servers.mjs'

const [couchDb, banyan] = await Promise.all([startCouchDb(), startBanyan()])

const PAYLOADS = [
  ...['{"t":"cut \\ud83d"}', '{"t":[{"\\ude00":1}]}', '{"t":1e400}', `{"t":${'9'.repeat(400)}}`, `{"t":1${'0'.repeat(400)}e-200}`],
  ...['{"t":1e-400}', '{"t":"\\u0000\uffff"}', '{"":{"a":1,"a":2}}', '{"a":1,"a":2}', '{"_id":1}', '\ufeff{}', '21.50'],
  `{"t":${'['.repeat(127)}${']'.repeat(127)}}`,
]

async function publish(topic, body) {
  assert((await fetch(`${banyan.node.url}/v1/topics/${topic}`, { method: 'PUT', body })).ok)
}

/** CouchDB spells the revisions of `short` and `upper` in its own way. */
async function revisions(server, database) {
  const { rows } = await server.ok('GET', `${database}/_all_docs`)
  return rows.map(({ id, value }) => (['short', 'upper'].includes(id) ? id : `${id} ${value.rev}`))
}

async function fill(database) {
  await Promise.all([couchDb, banyan].map((server) => server.create(database)))
  for (const [index, payload] of PAYLOADS.entries()) await publish(`${database}/${index}`, payload)
  await publish(`${database}/_design/x`, '{"views":1}')
  const ids = { high: `${2 ** 52}-a`, letters: `1-${'z'.repeat(32)}`, short: `1-${'z'.repeat(16)}`, upper: `1-${'A'.repeat(32)}` }
  await banyan.ok('POST', `${database}/_bulk_docs`, { docs: Object.entries(ids).map(([_id, _rev]) => ({ _id, _rev })), new_edits: false })
  await publish(`${database}/high`, '1')
}

test("CouchDB's replicator pulls every value, and pushes it back unchanged", async () => {
  await fill('pulled')
  const replicate = (source, target) => couchDb.ok('POST', '_replicate', { source, target, retries_per_request: 1 })
  const copy = { url: `${couchDb.url}/pulled`, headers: couchDb.credentials }
  await replicate(`${banyan.url}/pulled`, copy)
  assert.deepEqual(await revisions(couchDb, 'pulled'), await revisions(banyan, 'pulled'))
  await banyan.create('returned')
  await replicate(copy, `${banyan.url}/returned`)
  assert.deepEqual(await revisions(banyan, 'returned'), await revisions(banyan, 'pulled'))
  assert.equal(await (await fetch(`${banyan.node.url}/v1/topics/returned/0`)).text(), PAYLOADS[0])
})

test('a job pushes every value to CouchDB, and follows it', async () => {
  await fill('pushed')
  writeFileSync(join(directory, 'password'), PASSWORD)
  await banyan.node.ctl(`sync job set couchdb --database pushed --remote ${couchDb.url}/pushed --remote-user admin --remote-password-file password`)
  await eventually(async () => assert.deepEqual(await revisions(couchDb, 'pushed'), await revisions(banyan, 'pushed')))
  await couchDb.ok('PUT', 'pushed/lamp', { on: true })
  await becomes(async () => (await banyan.ok('GET', 'pushed/lamp')).on, true)
})

test("an imported view has CouchDB's rows", async () => {
  await Promise.all([couchDb, banyan].map((server) => server.create('shop')))
  const views = {
    ids: { map: 'function (doc) { emit(doc._id, null); }' },
    totals: { map: "function (doc) {\n  if (doc._id.indexOf('order:') === 0) emit([doc.total], doc._id);\n};\n", reduce: '_count' },
  }
  const docs = ['order:1', 'order:2/a+b', 'user:1'].map((_id, total) => ({ _id, total }))
  await couchDb.ok('POST', 'shop/_bulk_docs', { docs: [{ _id: '_design/orders', views }, ...docs] })
  await couchDb.ok('POST', '_replicate', { source: `${couchDb.url}/shop`, target: `${banyan.url}/shop` })
  await banyan.node.ctl('view import --database shop')
  for (const name of Object.keys(views)) {
    const { rows } = await couchDb.ok('GET', `shop/_design/orders/_view/${name}?reduce=false`)
    const { items } = await banyan.node.get(`views/shop-orders-${name}/rows`)
    assert.deepEqual(items.map(({ key, value }) => [key, value]), rows.map(({ key, value }) => [key, value]))
  }
})

test('feeds pass through nginx with a bare proxy_pass', async () => {
  await banyan.create('proxied')
  await publish('proxied/lamp', '1')
  const proxy = await startNginx(banyan.node.url)
  for (const [path, headers] of [
    ['couch/proxied/_changes?feed=continuous&heartbeat=30000'],
    ['couch/proxied/_changes?feed=eventsource&heartbeat=30000'],
    ['couch/proxied/_changes?feed=longpoll&since=now&heartbeat=1000'],
    ['v1/changes?feed=eventsource&since=0&filter=proxied/%23', { Accept: 'text/event-stream' }],
    ['v1/changes?feed=continuous&since=0&filter=proxied/%23'],
  ]) {
    const read = async () => {
      const response = await fetch(`${proxy}/${path}`, { headers, signal: AbortSignal.timeout(PATIENCE_MS) })
      const reader = response.body.getReader()
      const { value } = await reader.read()
      await reader.cancel()
      assert(response.ok && value.length > 0)
    }
    await assert.doesNotReject(read, path)
  }
})
