// A large batch and a document that is too large, with the memory of the nodes.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'

import { range, step } from '../support/check.mjs'
import { startCluster } from '../support/cluster.mjs'
import { openLocal, openRemote, withPhoto } from './support/pouch.mjs'

const MIB = 1 << 20
const PHOTOS = range(100).map((n) => `photos/${n}`)

const nodes = await startCluster('a', 3)
const [source, copy] = [openLocal('source'), openLocal('copy')]

const memory = () => `MiB of each node, now/peak: ${nodes.map((node) => Object.values(node.memory()).join('/')).join(', ')}`

await step(`PouchDB stores ${PHOTOS.length} photos of 3 MiB`, async () => {
  for (const _id of PHOTOS) await source.put({ _id, ...withPhoto(randomBytes(3 * MIB)) })
  return memory()
})

await step('it pushes them to node 1 in one batch', async () => {
  /** @type {number[]} */
  const batches = []
  await source.replicate.to(nodes[0].home, { batch_size: PHOTOS.length }).on('change', ({ docs }) => batches.push(docs.length))
  assert.deepEqual(batches, [PHOTOS.length])
  return memory()
})

await step('another PouchDB pulls the same bytes from node 2', async () => {
  await copy.replicate.from(nodes[1].home)
  for (const id of PHOTOS) assert.deepEqual(await copy.getAttachment(id, 'photo.jpg'), await source.getAttachment(id, 'photo.jpg'))
  return memory()
})

await step('of 1,000 documents, only the one that is too large is denied', async () => {
  await source.bulkDocs(range(1000).map((n) => ({ _id: `notes/${n}`, text: 'x'.repeat(n === 500 ? 5 * MIB : 100) })))
  /** @type {any[]} */
  const denied = []
  await source.replicate.to(nodes[0].home).on('denied', (error) => denied.push(error))
  assert.deepEqual(denied.map(({ id }) => id), ['notes/500'])
  assert.equal((await openRemote(nodes[2].home).info()).doc_count, PHOTOS.length + 999)
  return `"${denied[0].reason}"; ${memory()}`
})
process.exit()
