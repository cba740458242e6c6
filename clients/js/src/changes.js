// The value that follows a stored one: by a function, by a merge patch, or written back through a schema.

import { check } from './errors.js'
import { isObject, Original } from './json.js'
import { decode, draftOf, extrasOf, isBytes } from './records.js'

/** @import { TopicRecord, ValueOptions } from '../index.js' */
/** @import { Draft } from './records.js' */

/** @type {(record?: TopicRecord) => boolean} text that is not JSON is its own value */
const isJson = (record) =>
  record !== undefined &&
  !isBytes(record.value) &&
  (typeof record.value !== 'string' || record.value.trim() !== record.text.trim())

/** A stored value that a program is about to change. */
export class Former {
  #record
  #original

  /**
   * @param {TopicRecord | undefined} record without a schema
   * @param {boolean} [hasBigInts]
   */
  constructor(record, hasBigInts) {
    this.#record = record
    this.#original = isJson(record) ? new Original(record?.text, hasBigInts) : undefined
    this.isJson = Boolean(this.#original)
    /** @type {any} a copy, which the program may modify */
    this.value = this.#original ? this.#original.value : record && decode({ ...record, bytes: record.bytes.slice() })
  }

  /**
   * As for a put, but the unchanged parts of the payload keep their bytes.
   *
   * @type {(topic: string, value: unknown, options: ValueOptions, quotesText?: boolean) => Draft}
   */
  replacedBy(topic, value, options, quotesText = typeof this.value === 'string') {
    const isSpread = this.#record && !this.isJson && isObject(value) && value[0] === this.value[0]
    check(!isSpread, `${topic} is not JSON, so it has no members to keep: correct it with put()`)
    return draftOf('put', topic, value, options, typeof value !== 'string' || quotesText ? this.#original : undefined)
  }

  /**
   * Also keeps all else of the record that `options` does not replace.
   *
   * @type {(topic: string, value: unknown, options: ValueOptions) => Draft}
   */
  editedTo(topic, value, options) {
    const record = this.#record
    if (!record) return this.replacedBy(topic, value, options)
    const { contentType = record.contentType ?? '', properties = record.properties } = options
    const isRaw = typeof value !== 'object' || isBytes(value)
    check(this.isJson || isRaw || options.contentType, `${topic} is not JSON: return text or bytes, or replace it with put()`)
    const expiresIn = options.expiresIn ?? (record.expiresAt && Math.max((+record.expiresAt - Date.now()) / 1000, 1))
    const draft = this.replacedBy(topic, value, { contentType, properties, expiresIn }, /json/i.test(contentType) || undefined)
    const { shadowed, payloadFormatIndicator, ...extras } = extrasOf(record)
    return {
      ...draft,
      properties: { ...draft.properties, ...(!options.properties && shadowed) },
      extras: { ...extras, ...(payloadFormatIndicator && !isBytes(value) && { payloadFormatIndicator }) },
    }
  }
}

/** @type {(target: unknown, patch: any) => unknown} RFC 7396 */
export function patched(target, patch) {
  if (!isObject(patch) || typeof patch.toJSON === 'function') return patch
  const members = new Map(isObject(target) ? Object.entries(target) : [])
  for (const [name, value] of Object.entries(patch)) {
    if (value === null) members.delete(name)
    else if (value !== undefined) members.set(name, patched(members.get(name), value))
  }
  return Object.fromEntries(members)
}

/**
 * `value`, with the members of `stored` that a schema has removed from `seen`: the program cannot have meant to delete them.
 *
 * @type {(value: any, seen: any, stored: any) => unknown}
 */
export function withHidden(value, seen, stored) {
  if ([value, seen, stored].every(Array.isArray) && seen.length === stored.length) return itemsWithHidden(value, seen, stored)
  if (![value, seen, stored].every(isObject) || typeof value.toJSON === 'function') return value
  const hidden = Object.entries(stored).filter(([name]) => !Object.hasOwn(seen, name))
  const given = Object.entries(value).map(([name, member]) => [name, withHidden(member, seen[name], stored[name])])
  return Object.fromEntries([...hidden, ...given])
}

/** @type {(seen: any, stored: any) => boolean} */
const hasHidden = (seen, stored) =>
  [seen, stored].every((each) => each && typeof each === 'object') &&
  Object.keys(stored).some((name) => !Object.hasOwn(seen, name) || hasHidden(seen[name], stored[name]))

/** @type {(items: unknown[], seen: unknown[], stored: unknown[]) => unknown[]} */
function itemsWithHidden(items, seen, stored) {
  if (!hasHidden(seen, stored)) return items
  /** @param {unknown} item */
  const textOf = (item) => new Original().spell(item)
  const unused = new Map(seen.map((item, index) => [index, textOf(item)]))
  const origins = items.map((item, index) => {
    const text = textOf(item)
    const origin = seen.includes(item)
      ? seen.indexOf(item)
      : unused.get(index) === text
        ? index
        : [...unused].find(([, other]) => other === text)?.[0]
    unused.delete(origin ?? -1)
    return origin
  })
  // Items were only added or removed, or each changed one has stayed in its place.
  const isInPlace = items.length === seen.length && origins.every((origin, index) => (origin ?? index) === index)
  check(
    isInPlace || !unused.size || !origins.includes(undefined),
    'the schema hides members of items that have moved: use edit()',
  )
  return items.map((item, index) => {
    const origin = origins[index] ?? (isInPlace ? index : -1)
    return withHidden(item, seen[origin], stored[origin])
  })
}
