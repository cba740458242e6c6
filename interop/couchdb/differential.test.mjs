// The same requests to CouchDB and to `/couch` get the same answers, except for the differences that the manual lists.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'

import { DIFFERENCES, comparable } from './support/differences.mjs'
import { GROUPS } from './support/requests.mjs'
import { startBanyan, startCouchDb } from './support/servers.mjs'

const servers = await Promise.all([startCouchDb(), startBanyan()])
const seen = new Set()

for (const [name, { documents, indexes = [], requests }] of Object.entries(GROUPS)) {
  test(`${name}: ${requests.length} requests`, async () => {
    for (const server of servers) {
      await server.create(name)
      for (const document of documents) assert.deepEqual(await server.ok('POST', `${name}/_bulk_docs`, { docs: [document], new_edits: false }), [])
    }
    for (const fields of indexes) await servers[0].ok('POST', `${name}/_index`, { index: { fields } })
    const unexpected = []
    for (const [line, body, headers] of requests) {
      const [method, path] = line.split(' ')
      const answers = await Promise.all(servers.map((server) => server.send(method, path.startsWith('/') ? path.slice(1) : `${name}/${path}`, body, headers)))
      const [couchDb, banyan] = answers.map((answer) => comparable(path, answer))
      if (isDeepStrictEqual(couchDb, banyan)) continue
      const request = [line, body, headers].flatMap((part) => (typeof part === 'object' ? JSON.stringify(part) : (part ?? []))).join(' ')
      const intended = DIFFERENCES.find((one) => one.requests.test(request) && one.status === banyan.status)
      if (intended) seen.add(intended)
      else unexpected.push(`${request}\n  CouchDB ${JSON.stringify(couchDb)}\n  Banyan  ${JSON.stringify(banyan)}`)
    }
    assert(unexpected.length === 0, `${unexpected.length} answers differ:\n${unexpected.join('\n')}`)
  })
}

test('each intended difference exists, and is in the manual', () => {
  const manual = readFileSync(new URL('../../docs/sync/couchdb.md', import.meta.url), 'utf8').replace(/\s+/g, ' ')
  const idle = DIFFERENCES.filter((one) => !seen.has(one) || !manual.includes(one.manual))
  assert.deepEqual(idle, [])
})
