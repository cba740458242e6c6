// Keeps copies in a store. It is loaded only if one is used.

import { withValue } from './records.js'

export { open } from '#store'

/** @import { Copy } from './copy.js' */

/**
 * Rows by space and key. A write is atomic, and `undefined` removes a row. With `version`, it takes effect only if that is
 * the version in the row `''`.
 *
 * @typedef {object} Store
 * @property {(space: string) => Promise<Map<string, any>>} read
 * @property {(space: string, rows: [string, object | undefined][], version?: number) => Promise<boolean>} write
 * @property {() => void} close
 */

/** The time for which changes are collected, ms. */
const SAVE_MS = 100

/**
 * Fills `copy` from the store unless it is loaded already, and saves its changes. Resolves when it has ended and is saved.
 *
 * If two programs keep one filter in one store, the first to save continues to. Their mixed rows would fit neither position.
 *
 * @type {(store: Store, copy: Copy, resume: () => void) => Promise<void>}
 */
export async function keep(store, copy, resume) {
  const rows = await store.read(copy.filter)
  let { version = 0, position } = rows.get('') ?? {}
  rows.delete('')
  const changed = new Set(copy.position && [...rows.keys(), ...copy.records.keys()])
  if (!copy.position) {
    for (const [topic, fields] of rows) copy.records.set(topic, withValue(fields))
    copy.position = position
    copy.emit('step', [...rows.keys()])
  }
  rows.clear()
  resume()
  let isOutdated = false
  const stop = copy.on('step', (topics) => {
    for (const topic of topics) changed.add(topic)
    isOutdated ||= copy.isCurrent
  })
  try {
    for (;;) {
      await copy.until('step', () => isOutdated || copy.error)
      if (!isOutdated) return
      if (!copy.error) await new Promise((resolve) => setTimeout(resolve, SAVE_MS))
      /** @type {[string, object | undefined][]} */
      const batch = [['', { version: version + 1, position: { ...copy.position } }]]
      for (const topic of changed) {
        const record = copy.records.get(topic)
        batch.push([topic, record && { ...record, value: undefined }])
      }
      changed.clear()
      isOutdated = false
      if (!(await store.write(copy.filter, batch, version++))) return
    }
  } finally {
    stop()
  }
}
