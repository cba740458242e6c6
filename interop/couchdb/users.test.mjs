// Replicators as users with few rights.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'

import PouchDB from 'pouchdb'

import { directory } from '../support/sandbox.mjs'
import { PASSWORD, basic, startCouchDb, startSecuredBanyan } from './support/servers.mjs'

const [couchDb, banyan] = await Promise.all([startCouchDb(), startSecuredBanyan()])

test('CouchDB pulls as a user that may only read, and continues at its checkpoint', async () => {
  await Promise.all([couchDb, banyan].map((server) => server.create('news')))
  await banyan.addUser('reader', 'allow read news/#')
  const source = { url: `${banyan.url}/news`, headers: basic('reader') }
  let since = 0
  for (const count of [1, 2, 3]) {
    await banyan.ok('PUT', `news/${count}`, {})
    const { history } = await couchDb.ok('POST', '_replicate', { source, target: `${couchDb.url}/news`, retries_per_request: 1 })
    assert.deepEqual([history[0].start_last_seq, (await couchDb.ok('GET', 'news')).doc_count], [since, count])
    since = history[0].recorded_seq
  }
})

test('two users of PouchDB share a salt and sync, as in Obsidian LiveSync', async () => {
  await banyan.api.ok('PUT', 'sync/databases/vault', { shared_local: true })
  /** @param {string} username */
  async function open(username) {
    await banyan.addUser(username, 'allow read,write vault/#')
    return { local: new PouchDB(join(directory, username)), remote: new PouchDB(`${banyan.url}/vault`, { auth: { username, password: PASSWORD } }) }
  }
  const [ana, ben] = [await open('ana'), await open('ben')]
  const { id } = await ana.remote.put({ _id: '_local/obsidian_livesync_sync_parameters', pbkdf2salt: 'salt' })
  await ana.local.bulkDocs([{ _id: 'notes/today.md', type: 'plain', children: ['h:+1'] }, { _id: 'h:+1', type: 'leaf', data: 'text' }])
  await ana.local.sync(ana.remote)

  assert.equal((await ben.remote.get(id)).pbkdf2salt, 'salt')
  assert.equal((await ben.local.replicate.from(ben.remote, { selector: { type: { $ne: 'leaf' } } })).docs_written, 1)
  const { children } = await ben.local.get('notes/today.md')
  assert.equal((await ben.remote.allDocs({ keys: children, include_docs: true })).rows[0].doc.data, 'text')
})
