// Ten calls with a client whose types are generated from /openapi.json. The same as calls.py.
import assert from 'node:assert/strict'
import createClient from 'openapi-fetch'

/** @type {import('openapi-fetch').Client<import('./banyan.js').paths>} */
const client = createClient({ baseUrl: process.argv[2] })
const params = { path: { topic: 'plants/fern' } }

const put = await client.PUT('/v1/topics/{topic}', { params, body: '{"water":1}', bodySerializer: (text) => text })
assert.equal(put.response.status, 201)

const patched = await client.PATCH('/v1/topics/{topic}', { params, body: { light: 'on' } })
assert.ok(patched.data?.applied)

const value = await client.GET('/v1/topics/{topic}', { params, parseAs: 'text' })
assert.equal(value.data, '{"water":1,"light":"on"}')

const transacted = await client.POST('/v1/transactions', {
  params: { header: { 'Idempotency-Key': crypto.randomUUID() } },
  body: {
    if: [{ topic: 'plants/fern', revision: patched.data.revision }],
    then: [{ put: { topic: 'plants/ivy', json: { water: 2 } } }, { get: { topic: 'plants/ivy' } }],
  },
})
const read = transacted.data?.results[1]
assert.deepEqual(read && 'topic' in read && read.json, { water: 2 })

const page = await client.GET('/v1/topics', { params: { query: { filter: 'plants/+' } } })
assert.deepEqual(page.data && 'items' in page.data && page.data.items.map((item) => item.topic), ['plants/fern', 'plants/ivy'])

const children = await client.GET('/v1/children/{topic}', { params: { path: { topic: 'plants' } } })
assert.deepEqual(children.data?.items.map((child) => child.name), ['fern', 'ivy'])

const changes = await client.GET('/v1/changes', { params: { query: { filter: ['plants/#'], since: `${patched.data.revision}` } } })
assert.equal(typeof changes.data === 'object' && 'items' in changes.data && changes.data.items[0].topic, 'plants/ivy')

const published = await client.POST('/v1/publish', { body: { topic: 'plants/bell', payload: 'ring' } })
assert.ok(published.data && 'revision' in published.data && published.data.revision)

const deleted = await client.DELETE('/v1/topics', { params: { query: { filter: 'plants/#' } } })
assert.equal(deleted.data?.deleted, 2)

const missing = await client.DELETE('/v1/topics/{topic}', { params })
assert.equal(missing.error?.type, '/problems/topic-not-found')

console.log('TypeScript client: ten calls passed')
