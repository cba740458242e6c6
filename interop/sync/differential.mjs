// The same PouchDB calls must return the same on a local database and on `/couch`.

import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'

import { step } from '../support/check.mjs'
import { startCluster } from '../support/cluster.mjs'
import { CALLS, DOCUMENTS } from './support/calls.mjs'
import { equalContents, openLocal, openRemote } from './support/pouch.mjs'

// Members in which a local PouchDB also differs from CouchDB.
const IGNORED = ['seq', 'last_seq', 'pending', 'offset', 'possible_ancestors', 'revpos']

/** @type {(name: string, value: any) => unknown} */
function normalize(name, value) {
  if (IGNORED.includes(name)) return undefined
  if (value?.error && value.status) return { status: value.status }
  if (value?.missing) return { missing: value.missing }
  // Each side has its own hash for new edits. The given revisions repeat one digit, and are compared.
  if (typeof value === 'string') return value.replace(/^(\d+)-(?!(.)\2{31})[0-9a-f]{32}$/, '$1-hash')
  // Branches have no defined order.
  if (Array.isArray(value) && (name === 'changes' || value.some((item) => item?.ok?._rev))) {
    const rev = (/** @type {any} */ branch) => branch.rev ?? branch.missing ?? branch.ok._rev
    return [...value].sort((a, b) => rev(a).localeCompare(rev(b)))
  }
  return value
}

/** @param {Promise<unknown>} answer */
async function outcome(answer) {
  return JSON.stringify(await answer.catch((error) => ({ status: error.status ?? assert.fail(error) })), normalize)
}

const [node] = await startCluster('a', 1)
const sides = [openLocal('reference'), openRemote(node.home)]
for (const side of sides) {
  for (const document of DOCUMENTS) assert.deepEqual(await side.bulkDocs([structuredClone(document)], { new_edits: false }), [])
}

await step(`${CALLS.length} calls return the same`, async () => {
  let differences = 0
  for (const [name, call] of CALLS) {
    const [local, banyan] = await Promise.all(sides.map((side) => outcome(call(side))))
    if (isDeepStrictEqual(JSON.parse(local), JSON.parse(banyan))) continue
    console.error(`${name}\n  local   ${local}\n  Banyan  ${banyan}`)
    differences++
  }
  assert.equal(differences, 0)
})

await step('the documents replicate unchanged into a subtree and out of it', async () => {
  const [subtree, copy] = [openRemote(`${node.home}%2Fcopy`), openLocal('copy')]
  await sides[0].replicate.to(subtree)
  await copy.replicate.from(subtree)
  await equalContents([sides[0], subtree, copy], 0)
})

await step('a topic filter replicates the same as a filter function', async () => {
  const [byTopic, byFunction] = [openLocal('topic'), openLocal('function')]
  await byTopic.replicate.from(node.home, { filter: 'banyan/topic', query_params: { topic: 'x/+' } })
  const { docs_written } = await byFunction.replicate.from(node.home, { filter: ({ _id }) => /^x\/[^/]*$/.test(_id) })
  assert.equal(docs_written, 3)
  await equalContents([byTopic, byFunction], 0)
})
process.exit()
