// The value that follows a stored one: by a function, or by a merge patch.

import { check, Refused } from './errors.js'
import { isObject, Original } from './json.js'
import { decode, draftOf, encode, extrasOf, isBytes } from './records.js'

/** @import { TopicRecord, ValueOptions } from '../index.js' */
/** @import { Draft } from './records.js' */

/** @type {(record?: TopicRecord) => boolean} text that is not JSON is its own value */
const isJson = (record) =>
  record !== undefined &&
  !isBytes(record.value) &&
  (typeof record.value !== 'string' || record.value.trim() !== record.text.trim())

/** @param {unknown} value may be the result of `{ ...text }` */
export const isSpreadText = (value) =>
  isObject(value) && [0, 1, 2].every((at) => typeof value[at] === 'string' && value[at].length === 1)

/** A stored value that a program is about to change. */
export class Former {
  #record
  #original

  /** @param {TopicRecord} [record] */
  constructor(record) {
    this.#record = record
    this.isJson = isJson(record)
    try {
      this.#original = this.isJson ? new Original(record?.text, true) : undefined
    } catch (error) {
      if (!(error instanceof RangeError)) throw error
      throw new Refused(`${record?.topic} is nested too deeply: replace it with put()`)
    }
    /** @type {any} a copy, which the program may modify */
    this.value = this.#original ? this.#original.value : record && decode({ ...record, bytes: record.bytes.slice() })
  }

  /**
   * As for a put, but the unchanged parts of the payload keep their bytes.
   *
   * @type {(topic: string, value: unknown, options: ValueOptions, quotesText?: boolean) => Draft}
   */
  replacedBy(topic, value, options, quotesText = typeof this.value === 'string') {
    // The result of `{ ...text }` has one member for each character.
    const isSpread =
      this.#record && !this.isJson && isObject(value) && Object.keys(this.value).every((at) => value[at] === this.value[at])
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
      neverExpires: !expiresIn,
      properties: { ...draft.properties, ...(!options.properties && shadowed) },
      extras: { ...extras, ...(payloadFormatIndicator && !isBytes(value) && { payloadFormatIndicator }) },
    }
  }
}

/**
 * Returns a function that applies a merge patch (RFC 7396). It shares no object with `patch`, which the caller may reuse.
 *
 * @type {(patch: any) => (target: unknown) => unknown}
 */
export function patchOf(patch) {
  if (!isObject(patch) || typeof patch.toJSON === 'function') {
    const [bytes] = encode({ patch })
    const { value } = new Original(new TextDecoder().decode(bytes), true)
    return () => value.patch
  }
  const changes = Object.entries(patch)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => ({ name, patched: value === null ? undefined : patchOf(value) }))
  return (target) => {
    const members = new Map(isObject(target) ? Object.entries(target) : [])
    for (const { name, patched } of changes) {
      if (patched) members.set(name, patched(members.get(name)))
      else members.delete(name)
    }
    return Object.fromEntries(members)
  }
}

/** @type {(values: unknown[]) => Map<string, unknown[]> | undefined} of all objects among `values` and in their arrays */
function membersOf(values) {
  let members
  const all = [...values]
  for (const value of all) {
    if (Array.isArray(value)) for (const item of value) all.push(item)
    if (!isObject(value)) continue
    members ??= new Map()
    for (const [name, member] of Object.entries(value)) members.get(name)?.push(member) ?? members.set(name, [member])
  }
  return members
}

/**
 * Refuses the value `replacement` if it lacks a stored member that a schema has removed from `record`. No rule can tell a changed
 * item from a new one, so the items of an array count as one.
 *
 * @type {(record: TopicRecord, replacement: unknown) => void}
 */
export function checkHidden(record, replacement) {
  if (record.issues) return
  const levels = [{ path: '', values: [[decode(record)], [record.value], [replacement]] }]
  for (const { path, values } of levels) {
    const [stored, seen, written] = values.map(membersOf)
    if (!stored || !seen || !written) continue
    for (const [name, members] of stored) {
      const [inSeen, inWritten] = [seen.get(name), written.get(name)]
      check(
        inSeen || inWritten,
        `a put would delete members of ${record.topic} that the schema hides, such as ${path}${name}: use edit() or patch()`,
      )
      if (inSeen && inWritten) levels.push({ path: `${path}${name}.`, values: [members, inSeen, inWritten] })
    }
  }
}
