// RxDB, nano, couchbackup and Python's clients log in, update, delete, follow and back up. CouchDB runs the same tests, which shows that they expect its behaviour.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { fileURLToPath } from 'node:url'

import nano from 'nano'
import { createRxDatabase } from 'rxdb'
import { getFetchWithCouchDBAuthorization, replicateCouchDB } from 'rxdb/plugins/replication-couchdb'
import { getRxStorageMemory } from 'rxdb/plugins/storage-memory'

import { becomes, range } from '../support/check.mjs'
import { directory, run } from '../support/sandbox.mjs'
import { PASSWORD, startCouchDb, startSecuredBanyan } from './support/servers.mjs'

const [couchDb, banyan] = await Promise.all([startCouchDb(), startSecuredBanyan()])

/** The members of the live documents, by id. Reads them in a way that the clients do not. */
async function contents(server, database) {
  const { results } = await server.ok('GET', `${database}/_changes?include_docs=true`)
  return Object.fromEntries(results.filter((row) => !row.deleted).map(({ id, doc }) => [id, doc.n]))
}

async function openRxDb(name, url) {
  const database = await createRxDatabase({ name, storage: getRxStorageMemory(), multiInstance: false })
  const properties = { id: { type: 'string', maxLength: 100 }, n: { type: 'number' } }
  const { lamps } = await database.addCollections({ lamps: { schema: { version: 0, primaryKey: 'id', type: 'object', properties } } })
  const fetch = getFetchWithCouchDBAuthorization('admin', PASSWORD)
  const replication = replicateCouchDB({ replicationIdentifier: name, collection: lamps, url, fetch, live: true, pull: {}, push: {} })
  const errors = []
  replication.error$.subscribe((error) => errors.push(error))
  await replication.awaitInitialReplication()
  const read = async () => Object.fromEntries((await lamps.find().exec()).map(({ id, n }) => [id, n]))
  return { database, lamps, replication, errors, read }
}

async function openNano({ url }) {
  const client = nano({ url, parseUrl: false })
  await client.auth('admin', PASSWORD)
  return client
}

function couchbackup(program, server, database, ...options) {
  const script = createRequire(import.meta.url).resolve(`@cloudant/couchbackup/bin/${program}.bin.js`)
  const running = run('sh', ['-c', `exec "$@" ${program === 'couchbackup' ? '>' : '<'} backup`, 'sh', process.execPath, script, '--url', server.url.replace('//', `//admin:${PASSWORD}@`), '--db', database, ...options])
  return running.then(() => readFileSync(join(directory, 'backup'), 'utf8'))
}

for (const [name, server] of Object.entries({ couchdb: couchDb, banyan })) {
  describe(name, () => {
    test('RxDB inserts, updates, deletes and follows', async (context) => {
      await server.create('rxdb')
      const [writer, reader] = [await openRxDb(`${name}-writer`, `${server.url}/rxdb/`), await openRxDb(`${name}-reader`, `${server.url}/rxdb/`)]
      context.after(() => Promise.all([writer, reader].map(({ database }) => database.close())))
      async function allHave(expected) {
        await writer.replication.awaitInSync()
        for (const read of [() => contents(server, 'rxdb'), reader.read, writer.read]) await becomes(read, expected)
      }
      await writer.lamps.bulkInsert([{ id: 'hall/lamp', n: 1 }, { id: 'fan', n: 1 }])
      await allHave({ 'hall/lamp': 1, fan: 1 })
      await (await writer.lamps.findOne('hall/lamp').exec()).incrementalPatch({ n: 2 })
      await allHave({ 'hall/lamp': 2, fan: 1 })
      await (await writer.lamps.findOne('fan').exec()).incrementalRemove()
      await allHave({ 'hall/lamp': 2 })
      await writer.lamps.insert({ id: 'fan', n: 3 })
      await allHave({ 'hall/lamp': 2, fan: 3 })
      assert.deepEqual([...writer.errors, ...reader.errors], [])
    })

    test('nano updates, deletes, lists and follows', async (context) => {
      await server.create('nano')
      const database = (await openNano(server)).use('nano')
      const followed = new Map()
      database.changesReader.start({ since: '0', includeDocs: true, timeout: 1000 }).on('change', ({ id, doc }) => followed.set(id, doc.n))
      context.after(() => {
        // nano reports the request that it aborts as an error.
        database.changesReader.ee.on('error', () => {})
        database.changesReader.stop()
      })
      const [lamp, fan] = await database.bulk({ docs: ['hall/lamp', 'fan', 'hall-door'].map((_id) => ({ _id, n: 1 })) })
      await database.insert({ _id: lamp.id, _rev: lamp.rev, n: 2 })
      await assert.rejects(database.insert({ _id: lamp.id, _rev: lamp.rev }), { statusCode: 409 })
      await database.destroy(fan.id, fan.rev)
      await assert.rejects(database.get(fan.id), { statusCode: 404, reason: 'deleted' })
      await becomes(() => Object.fromEntries(followed), { 'hall/lamp': 2, fan: undefined, 'hall-door': 1 })
      assert.deepEqual((await database.fetch({ keys: [lamp.id, fan.id] })).rows.map(({ doc }) => doc?.n), [2, undefined])
      assert.deepEqual((await database.list({ startkey: 'hall/', endkey: 'hall0' })).rows.map(({ id }) => id), [lamp.id])
    })

    test('nano keeps its session, and finds', async () => {
      const client = await openNano(server)
      assert.equal((await client.session()).userCtx.name, 'admin')
      await client.db.create('found')
      assert((await client.db.list()).includes('found'))
      const database = client.use('found')
      await database.bulk({ docs: (await client.uuids(60)).uuids.map((_id, n) => ({ _id, n })) })
      const selector = { n: { $lt: 30 } }
      const first = await database.find({ selector })
      const second = await database.find({ selector, bookmark: first.bookmark })
      assert.deepEqual([...first.docs, ...second.docs].map(({ n }) => n).sort(), range(30).sort())
    })

    for (const client of ['aiocouch', 'couchdb', 'ibmcloudant']) {
      test(`Python's ${client} writes, finds and follows`, async () => {
        await run('python', [fileURLToPath(new URL('support/python_clients.py', import.meta.url)), client, server.url, PASSWORD])
      })
    }

    test('nano spools every change', async () => {
      await server.create('spool')
      const database = (await openNano(server)).use('spool')
      await database.bulk({ docs: range(250).map((n) => ({ _id: `${n}`, n })) })
      const ids = []
      const spool = database.changesReader.spool({ since: '0' }).on('batch', (rows) => ids.push(...rows.map(({ id }) => Number(id))))
      const [since] = await once(spool, 'end')
      assert.deepEqual(ids.sort((one, other) => one - other), range(250))
      assert.deepEqual((await database.changes({ since })).results, [])
    })

    for (const mode of ['full', 'shallow']) {
      test(`couchbackup --mode ${mode} and couchrestore keep every document`, async () => {
        await Promise.all([mode, `${mode}-copy`].map((database) => server.create(database)))
        const ids = range(10).flatMap((room) => ['', ' 2', '/lamp', '+', '-1'].map((end) => `room${room}${end}`))
        const [gone] = await server.ok('POST', `${mode}/_bulk_docs`, { docs: ['gone', ...ids].map((_id, n) => ({ _id, n })) })
        await server.ok('DELETE', `${mode}/gone?rev=${gone.rev}`)
        const backup = await couchbackup('couchbackup', server, mode, '--mode', mode, '--buffer-size', '7')
        const documents = backup.split('\n').filter((line) => line.startsWith('[')).flatMap((line) => JSON.parse(line))
        assert(documents.length <= ids.length + 1, 'a document is saved twice')
        assert.deepEqual(documents.filter((one) => !one?._deleted).map((one) => one?._id).sort(), ids.sort())
        await couchbackup('couchrestore', server, `${mode}-copy`)
        assert.deepEqual(await contents(server, `${mode}-copy`), await contents(server, mode))
      })
    }
  })
}
