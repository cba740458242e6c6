// The part of PouchDB's interface that the tests use. A document is the topic `pouchdb/DATABASE/docs/ID`.

import { createHash, randomUUID } from 'node:crypto'
import { EventEmitter } from 'node:events'

import { call, define, deleteViews, ignore, list } from './banyan.mjs'
import { query } from './query.mjs'

/** @import { Json } from './banyan.mjs' */

/** Most operations of one transaction. */
const OPERATIONS_MAX = 256

/** @param {string} text */
const hash = (text) => createHash('sha256').update(text).digest('hex').slice(0, 12)

/** @param {string} id */
const isDesign = (id) => id.startsWith('_design/')

export class Database extends EventEmitter {
  /** @param {string | {name: string}} name */
  constructor(name) {
    super()
    this.root = `pouchdb/${typeof name === 'string' ? name : name.name}`
    this.couchPath = `/couch/${encodeURIComponent(`${this.root}/docs`)}`
  }

  /** @param {string} id */
  #topic(id) {
    return `${this.root}/${isDesign(id) ? 'design' : 'docs'}/${encodeURIComponent(id)}`
  }

  /**
   * The name of a view in Banyan. With fewer parts, the prefix of all views of a design document or of the database.
   *
   * @param {string[]} parts the id of a design document and the name of a view in it
   */
  #viewName(...parts) {
    return ['pouchdb', ...[this.root, ...parts].map(hash)].join('-')
  }

  /** @type {(name: string, map: unknown) => Promise<void>} */
  #define(name, map) {
    return define(name, { filter: `${this.root}/docs/+`, map: String(map) })
  }

  /**
   * Defines, replaces and deletes views, so that Banyan has those of a design document.
   *
   * @param {Json} design
   */
  async #applyDesign({ _id, _deleted, views = {} }) {
    const maps = new Map(Object.keys(_deleted ? {} : views).map((view) => [this.#viewName(_id, view), views[view]?.map]))
    await deleteViews((name) => name.startsWith(this.#viewName(_id)) && !maps.has(name))
    for (const [name, map] of maps) await this.#define(name, map)
  }

  /**
   * Stores revisions as a replicator does. Banyan picks the winner and writes it to the topic.
   *
   * @param {Json[]} docs
   */
  async #storeRevisions(docs) {
    await call('PUT', this.couchPath).catch(ignore(412))
    const refused = await call('POST', `${this.couchPath}/_bulk_docs`, {}, { docs, new_edits: false })
    if (refused.length > 0) throw new Error(`revisions were refused: ${JSON.stringify(refused)}`)
    return []
  }

  /**
   * @param {Json[] | {docs: Json[]}} given
   * @param {Json | null} [options]
   */
  async bulkDocs(given, options) {
    const edits = 'docs' in given ? given.docs : given
    if (options?.new_edits === false) return this.#storeRevisions(edits)
    /** @type {Json[]} */
    const docs = edits.map((doc) => ({ _id: randomUUID(), ...doc, _rev: randomUUID() }))
    const operations = docs.map((json) => {
      const topic = this.#topic(json._id)
      return json._deleted ? { delete: { topic } } : { put: { topic, json } }
    })
    while (operations.length > 0) await call('POST', '/v1/transactions', {}, { then: operations.splice(0, OPERATIONS_MAX) })
    for (const design of docs.filter((doc) => isDesign(doc._id))) await this.#applyDesign(design)
    return docs.map((doc) => ({ ok: true, id: doc._id, rev: doc._rev }))
  }

  /** @param {Json} doc */
  async put(doc) {
    return (await this.bulkDocs([doc]))[0]
  }

  post = this.put

  /** @param {Json | string} doc */
  remove(doc) {
    return this.put({ _id: typeof doc === 'string' ? doc : doc._id, _deleted: true })
  }

  /** @param {string} id */
  get(id) {
    return call('GET', '/v1/topics', { topic: this.#topic(id) })
  }

  /** @param {{keys: string[]}} options */
  async allDocs({ keys }) {
    return { rows: await Promise.all(keys.map(async (id) => ({ id, doc: await this.get(id) }))) }
  }

  /** @param {string} path `DESIGN/VIEW`, or one name for both */
  async #storedView(path) {
    const [design, view = design] = path.split('/')
    // Banyan, not the shim, reports that a view is missing.
    const doc = await this.get(`_design/${design}`).catch(ignore(404))
    return { name: this.#viewName(`_design/${design}`, view), reduce: doc?.views?.[view]?.reduce }
  }

  /** @param {Json} view a function, or `{map, reduce}` */
  async #temporaryView(view) {
    const { map = view, reduce } = view
    const name = this.#viewName('temporary', String(map))
    await this.#define(name, map)
    return { name, reduce }
  }

  /**
   * @param {string | Json} view
   * @param {Json} options
   */
  async query(view, options = {}) {
    const { name, reduce } = await (typeof view === 'string' ? this.#storedView(view) : this.#temporaryView(view))
    const result = await query(name, reduce, options)
    if (this.listenerCount('error') > 0) {
      for (const { message } of (await list(`/v1/views/${name}/errors`)).items) this.emit('error', new Error(message))
    }
    return result
  }

  /** Banyan removes an index together with its definition. */
  async viewCleanup() {
    return { ok: true }
  }

  async close() {}

  async destroy() {
    await deleteViews((name) => name.startsWith(this.#viewName()))
    await call('DELETE', this.couchPath).catch(ignore(404))
    await call('DELETE', '/v1/topics', { filter: `${this.root}/#` })
  }
}
