// The global variables that PouchDB's tests expect.

import { createRequire } from 'node:module'
import { setTimeout as sleep } from 'node:timers/promises'
import { callbackify } from 'node:util'

import { Database } from './database.mjs'

const require = createRequire(import.meta.url)
// PouchDB's tests are written for chai 3, so package.json keeps that version.
const chai = require('chai').use(require('chai-as-promised'))

let callsInProgress = 0

/** A database whose methods also take callbacks. */
class PouchDB extends Database {
  /** @param {string} name */
  constructor(name) {
    super(name)
    for (const key of /** @type {const} */ (['bulkDocs', 'get', 'post', 'put', 'query', 'remove'])) {
      const method = this[key]
      /** @type {(...given: any[]) => Promise<any>} */
      const counted = (...given) => {
        callsInProgress += 1
        return Reflect.apply(method, this, given).finally(() => (callsInProgress -= 1))
      }
      /** @param {unknown[]} given */
      this[key] = (...given) => {
        const hasCallback = given.length > 1 && typeof given.at(-1) === 'function'
        return Reflect.apply(hasCallback ? callbackify(counted) : counted, undefined, given)
      }
    }
  }

  /** Some tests end before their calls, which would then disturb the next test. */
  async destroy() {
    while (callsInProgress > 0) await sleep(20)
    await super.destroy()
  }
}

const testUtils = {
  /** With `http`, PouchDB omits the tests of temporary views and of errors in functions. */
  adapterType: () => 'local',
  /** @type {(adapter: string, name: string) => string} */
  adapterUrl: (_adapter, name) => name,
  cleanup: callbackify((/** @type {string[]} */ names) => Promise.all(names.map((name) => new PouchDB(name).destroy()))),
}

Object.assign(globalThis, { PouchDB, testUtils, assert: chai.assert, should: chai.should() })
