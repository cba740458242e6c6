// The options of the calls.

import { check } from './errors.js'
import { isObject } from './json.js'

/** These options are objects with a behaviour of their own. */
const SHARED = ['signal', 'schema']

/**
 * Copies data. Instances of other classes, such as an agent for HTTP, stay shared unless they are the option itself.
 *
 * @type {(value: any, copies?: Map<unknown, unknown>) => any}
 */
function copyOf(value, copies = new Map()) {
  if (copies.has(value)) return copies.get(value)
  if (value instanceof Date) return new Date(+value)
  // The `slice` of a Buffer would share its memory.
  if (value instanceof Uint8Array) return Uint8Array.prototype.slice.call(value)
  const isData = isObject(value) && (!copies.size || [Object.prototype, null].includes(Object.getPrototypeOf(value)))
  if (!Array.isArray(value) && (!isData || Symbol.iterator in value)) return value
  const copy = Object(Array.isArray(value) ? [...value] : { ...value })
  copies.set(value, copy)
  for (const name of Object.keys(copy)) copy[name] = copyOf(copy[name], copies)
  return copy
}

/**
 * Returns a copy, because the caller may reuse the object while the call waits. Refuses unknown options: a misspelt condition
 * would make a write unconditional.
 *
 * @type {<T extends object>(options: T & { timeout?: any }, known: string[]) => T}
 */
export function takeOptions(options, known) {
  check(typeof options === 'object' && options, 'options must be an object')
  check((options.timeout ?? 1) > 0, 'timeout must be a positive number of ms')
  check(typeof (Object(options).allowPartial ?? false) === 'boolean', 'allowPartial must be true or false')
  check(!('where' in options) || known.includes('where'), 'where is not an option of this call: use query() or queryOnce()')
  for (const name in options) check(known.includes(name), `${name} is not an option: use ${known.join(', ')}`)
  const given = Object(options)
  const copy = Object()
  for (const name of known) if (name in given) copy[name] = SHARED.includes(name) ? given[name] : copyOf(given[name])
  return copy
}

/** @type {(options: unknown, known: string[], warn: (text: string) => void) => void} for calls that accept any */
export function warnOfOptions(options, known, warn) {
  for (const name in Object(options)) if (!known.includes(name)) warn(`${name} is not an option of this call, and has no effect`)
}
