// PouchDB in Node.js, and comparisons of databases.

import assert from 'node:assert/strict'
import { join } from 'node:path'

import PouchDB from 'pouchdb'

import { eventually } from '../../support/check.mjs'
import { directory } from '../../support/sandbox.mjs'

/** @typedef {PouchDB.Database<Record<string, any>>} Database */

// After each batch, PouchDB 9 requests `info()` of the source and does not handle a failure of that request.
process.on('unhandledRejection', (/** @type {any} */ error) => {
  if (error.name !== 'FetchError' && error.status !== 503) throw error
})

export const LIVE = { live: true, retry: true, back_off_function: () => 500 }

/** @type {(name: string) => Database} */
export const openLocal = (name) => new PouchDB(join(directory, `pouch-${name}`))

/** @type {(url: string) => Database} */
export const openRemote = (url) => new PouchDB(url)

/** @type {(data: Buffer) => {_attachments: PouchDB.Core.Attachments}} */
export const withPhoto = (data) => ({ _attachments: { 'photo.jpg': { content_type: 'image/jpeg', data: data.toString('base64') } } })

/** @type {(database: Database, id: string, members: object) => Promise<PouchDB.Core.Response>} */
export async function edit(database, id, members) {
  const current = await database.get(id).catch((error) => (error.status === 404 ? { _id: id } : Promise.reject(error)))
  return database.put({ ...current, ...members })
}

/**
 * For each id: the revisions of all branches, and the winner with the bytes of its attachments.
 *
 * @param {Database} database
 */
async function contents(database) {
  const { results } = await database.changes({ style: 'all_docs', include_docs: true, attachments: true, batch_size: 1000 })
  for (const { doc } of results) {
    // PouchDB assigns its own `revpos` to replicated attachments.
    for (const attachment of Object.values(doc?._attachments ?? {})) Reflect.deleteProperty(attachment, 'revpos')
  }
  return new Map(results.map(({ id, changes, doc }) => [id, { branches: changes.map(({ rev }) => rev).sort(), doc }]))
}

/** @type {(databases: Database[], seconds?: number) => Promise<void>} */
export const equalContents = (databases, seconds) =>
  eventually(async () => {
    const [first, ...others] = await Promise.all(databases.map(contents))
    for (const other of others) {
      for (const id of new Set([...first.keys(), ...other.keys()])) assert.deepEqual(other.get(id), first.get(id))
    }
  }, seconds)
