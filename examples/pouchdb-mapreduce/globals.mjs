// The global variables that PouchDB's tests expect.

import { createRequire } from 'node:module'
import { callbackify } from 'node:util'

import { Database } from './database.mjs'

const require = createRequire(import.meta.url)

/**
 * As in PouchDB 5, a new database is also a promise of itself, and its methods take callbacks too.
 *
 * @param {string} name
 */
function PouchDB(name) {
  const database = new Database(name)
  for (const key of /** @type {const} */ (['bulkDocs', 'get', 'post', 'put', 'query', 'remove'])) {
    /** @type {(...given: any[]) => Promise<any>} */
    const method = database[key].bind(database)
    /** @param {unknown[]} given */
    database[key] = (...given) => {
      const hasCallback = given.length > 1 && typeof given.at(-1) === 'function'
      return Reflect.apply(hasCallback ? callbackify(method) : method, undefined, given)
    }
  }
  const opened = Promise.resolve(database)
  return Object.assign(Object.create(database), { then: opened.then.bind(opened) })
}
PouchDB.utils = { Promise }

const testUtils = {
  /** @type {(adapter: string, name: string) => string} */
  adapterUrl: (_adapter, name) => name,
  cleanup: callbackify((/** @type {string[]} */ names) => Promise.all(names.map((name) => new Database(name).destroy()))),
}

Object.assign(globalThis, { PouchDB, testUtils, should: require('chai').use(require('chai-as-promised')).should() })
