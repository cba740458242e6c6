// The part of PouchDB's interface that the tests use. A document is the topic `pouchdb/DATABASE/docs/ID`.

import { createHash, randomUUID } from 'node:crypto'
import { EventEmitter } from 'node:events'

import { call, define, failure } from './banyan.mjs'
import { query } from './query.mjs'

/** @import { Json } from './banyan.mjs' */

/** Most operations of one transaction. */
const OPERATIONS_MAX = 256

export class Database extends EventEmitter {
  /** @param {string | {name: string}} name */
  constructor(name) {
    super()
    this.root = `pouchdb/${typeof name === 'string' ? name : name.name}`
    this.filter = `${this.root}/docs/+`
  }

  /** @param {string} id */
  #topic(id) {
    return `${this.root}/${id.startsWith('_design/') ? 'design' : 'docs'}/${encodeURIComponent(id)}`
  }

  /** @param {Json[] | {docs: Json[]}} given */
  async bulkDocs(given) {
    /** @type {Json[]} */
    const docs = ('docs' in given ? given.docs : given).map((doc) => ({ _id: randomUUID(), ...doc, _rev: randomUUID() }))
    const operations = docs.map((json) => {
      const topic = this.#topic(json._id)
      return json._deleted ? { delete: { topic } } : { put: { topic, json } }
    })
    while (operations.length > 0) await call('POST', 'transactions', {}, { then: operations.splice(0, OPERATIONS_MAX) })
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
    return call('GET', 'topics', { topic: this.#topic(id) })
  }

  /** @param {{keys: string[]}} options */
  async allDocs({ keys }) {
    return { rows: await Promise.all(keys.map(async (id) => ({ id, doc: await this.get(id) }))) }
  }

  /** @param {string} path `DESIGN/VIEW`, or one name for both */
  async #storedView(path) {
    const [design, name = design] = path.split('/')
    const view = (await this.get(`_design/${design}`)).views?.[name]
    if (!view) throw failure(404, `there is no view ${path}`)
    return view
  }

  /**
   * A stored view keeps its name in Banyan, so a change of its function is a replacement.
   *
   * @param {string | Json} view the name of a stored view, a function, or `{map, reduce}`
   * @param {Json} options
   */
  async query(view, options = {}) {
    const { map = view, reduce } = typeof view === 'string' ? await this.#storedView(view) : view
    const identity = `${this.root} ${typeof view === 'string' ? view : map}`
    const name = `pouchdb-${createHash('sha256').update(identity).digest('hex').slice(0, 16)}`
    await define(name, { filter: this.filter, map: String(map) })
    return query(name, reduce, options)
  }

  /** Views stay until `destroy`. */
  async viewCleanup() {
    return { ok: true }
  }

  async close() {}

  async destroy() {
    for (const { name, definition } of (await call('GET', 'views')).items) {
      if (definition.filter === this.filter) await call('DELETE', `views/${name}`)
    }
    await call('DELETE', 'topics', { filter: `${this.root}/#` })
  }
}
