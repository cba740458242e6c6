// JSON without silent loss: each loss is refused, and the unchanged parts of a stored text keep their bytes.

import { check, Refused } from './errors.js'

/**
 * A value within a text. `before` has the blanks and the name before it, `after` the blanks behind it.
 *
 * @typedef {{ value: any, text: string, before: string, after: string, name: string, children?: Part[] }} Part
 */

const TOKEN = /\s*("[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s{}[\],:]+)/y
/** Shorter numbers survive the conversion to a double. */
const LONG_NUMBER = /[\d.]{16}/
/** Matches every integer above 2^53, but neither a fraction nor a time in microseconds. */
const LONG_INTEGER = /(?<![\d.])(9\d{15}|\d{17})/

/** @type {(value: unknown) => string} */
const kindOf = (value) => Object.prototype.toString.call(value).slice(8, -1)
/** @param {unknown} value @returns {value is Record<string, any>} */
export const isObject = (value) => kindOf(value) === 'Object'

/** @param {unknown} value */
function refuseLoss(value) {
  if (typeof value === 'number') check(isFinite(value), `it contains ${value}`)
  else if ([Map, Set, Promise, Blob].some((kind) => value instanceof kind))
    check(Object.keys(Object(value)).length, `it contains a ${kindOf(value)}`)
  return value
}

/** @type {(text: string, rounded: unknown) => any} `rounded` is from `JSON.parse`; the result has a BigInt for each long integer */
export const parseExactly = (text, rounded) => (LONG_INTEGER.test(text) ? new Original(text, true).value : rounded)

/** @param {Part} part */
const whole = ({ before, text, after }) => before + text + after

/** A stored JSON text. Without one, it writes as `JSON.stringify` does. */
export class Original {
  #text
  #at = 0
  #hasBigInts
  /** @type {Map<object, Part>} finds the objects of `value`, wherever a program moves them */
  #parts = new Map()
  /** @type {Map<number, Set<string>>} the texts of the long numbers that are rounded to each double */
  #spellings = new Map()
  #root

  /**
   * @param {string} [text] valid JSON
   * @param {boolean} [hasBigInts] whether integers that a double would round become a BigInt
   */
  constructor(text = '', hasBigInts = false) {
    this.#text = text
    this.#hasBigInts = hasBigInts
    this.#root = text ? this.#read(0, this.#next()) : undefined
    /** The program may modify it. */
    this.value = this.#root?.value
  }

  #next() {
    TOKEN.lastIndex = this.#at
    const token = TOKEN.exec(this.#text)?.[1] ?? ''
    this.#at = token ? TOKEN.lastIndex : this.#text.length
    return token
  }

  /**
   * Reads the value that begins with `token`, and the separator after it.
   *
   * @type {(from: number, token: string, name?: string) => Part}
   */
  #read(from, token, name = '') {
    const start = this.#at - token.length
    const children = token === '{' || token === '[' ? this.#readChildren(token === '{') : undefined
    const end = this.#at
    const separator = this.#next()
    let value
    if (!children) value = this.#scalar(token)
    else if (token === '[') value = children.map((child) => child.value)
    else value = Object.fromEntries(children.map((child) => [child.name, child.value]))
    const [before, after] = [this.#text.slice(from, start), this.#text.slice(end, this.#at - separator.length)]
    const part = { value, name, children, before, text: this.#text.slice(start, end), after }
    if (children) this.#parts.set(value, part)
    return part
  }

  /** @param {boolean} hasNames */
  #readChildren(hasNames) {
    const children = []
    do {
      const [from, token] = [this.#at, this.#next()]
      if (token === '}' || token === ']') break
      if (hasNames) this.#next() // the colon
      children.push(hasNames ? this.#read(from, this.#next(), JSON.parse(token)) : this.#read(from, token))
    } while (this.#text[this.#at - 1] === ',')
    return children
  }

  /** @param {string} token */
  #scalar(token) {
    const value = JSON.parse(token)
    if (typeof value !== 'number' || Number.isSafeInteger(value) || !LONG_NUMBER.test(token)) return value
    if (this.#hasBigInts && /^-?\d+$/.test(token)) return BigInt(token)
    this.#spellings.set(value, (this.#spellings.get(value) ?? new Set()).add(token))
    return value
  }

  /**
   * The JSON of `value`, in which everything that equals the original has its original text. It is empty if `value` has none.
   *
   * @param {unknown} value
   */
  spell(value) {
    try {
      const plain = this.#plain(value, '')
      if (plain === undefined) return ''
      const text = this.#write(plain, this.#root, true)
      return this.#root ? whole({ ...this.#root, text }) : text
    } catch (error) {
      if (!(error instanceof RangeError) || this.#hasBigInts) throw error
      // The built-in writer reaches deeper, and recognises cycles.
      return JSON.stringify(value, (_, part) => refuseLoss(part))
    }
  }

  /**
   * Converts the first level of `value` as `JSON.stringify` does. The result is `undefined` if that omits it.
   *
   * @type {(value: any, key: string) => unknown}
   */
  #plain(value, key) {
    if (value instanceof Date) check(!isNaN(+value), 'it contains an invalid Date')
    if (typeof value?.toJSON === 'function') value = value.toJSON(key)
    // A number is checked later: `Infinity` may stand for a stored `1e400`.
    if (typeof value !== 'number') refuseLoss(value)
    if (['function', 'symbol'].includes(typeof value)) throw new Refused(`it contains a ${typeof value}`)
    if (typeof value !== 'object' || !value || Array.isArray(value) || isObject(value)) return value
    if (['Number', 'String', 'Boolean'].includes(kindOf(value))) return value.valueOf()
    const isWhole = Object.keys(value).length && !ArrayBuffer.isView(value) && !(value instanceof Error)
    check(isWhole, `it contains a value of the type ${kindOf(value)}`)
    return value
  }

  /** @type {(value: any, part: Part | undefined, isInPlace: boolean) => string} without `isInPlace`, `part` is a guess */
  #write(value, part, isInPlace) {
    if (typeof value !== 'object' || !value) return this.#writeScalar(value, part, isInPlace)
    if (Object(JSON).isRawJSON?.(value)) return value.rawJSON
    const isArray = Array.isArray(value)
    isInPlace ||= this.#parts.has(value)
    part = this.#parts.get(value) ?? part
    const former = part?.text[0] === (isArray ? '[' : '{') ? part.children : undefined
    const children = isArray ? this.#items(value, former ?? [], isInPlace) : this.#members(value, former ?? [], isInPlace)
    if (part && former?.length === 0 && !children.length) return part.text
    // The blanks before the closing bracket stay there.
    const [last, closing] = [former?.at(-1), former?.at(-1)?.after ?? '']
    const texts = children.map(([place, text]) => (place === last ? place.before + text : whole({ ...place, text })))
    return isArray ? `[${texts}${closing}]` : `{${texts}${closing}}`
  }

  /** @type {(value: unknown, part: Part | undefined, isInPlace: boolean) => string} */
  #writeScalar(value, part, isInPlace) {
    const spellings = typeof value === 'number' ? this.#spellings.get(value) : undefined
    if (part && Object.is(part.value, value) && (isInPlace || !spellings)) return part.text
    if (spellings?.size === 1) return [...spellings][0]
    if (typeof value === 'bigint') return String(value)
    if (Number.isInteger(value) && !Number.isSafeInteger(value) && !String(value).includes('e')) {
      throw new Refused(`the number ${value} is above 2^53, and may have lost digits: use a BigInt`)
    }
    if (spellings) throw new Refused(`JavaScript rounds several of the stored numbers to ${value}`)
    check(value !== undefined, 'an array contains undefined: use null')
    return JSON.stringify(refuseLoss(value))
  }

  /** @type {(items: unknown[], former: Part[], isInPlace: boolean) => [place: Part, text: string][]} */
  #items(items, former, isInPlace) {
    const changed = former.filter((part, index) => !Object.is(part.value, items[index]))
    // Otherwise the items may have moved.
    isInPlace &&= items.length >= former.length && changed.length <= (items.length === former.length ? 1 : 0)
    const moved = new Map(changed.map((part) => [part.value, part]))
    const added = placeAfter(former, '')
    return Array.from(items, (item, index) => {
      const part = Object.is(former[index]?.value, item) ? former[index] : (moved.get(item) ?? former[index])
      return [former[index] ?? added, this.#write(this.#plain(item, String(index)), part, isInPlace)]
    })
  }

  /** @type {(object: object, former: Part[], isInPlace: boolean) => [place: Part, text: string][]} */
  #members(object, former, isInPlace) {
    const members = new Map()
    for (const [name, given] of Object.entries(object)) {
      const value = this.#plain(given, name)
      if (value !== undefined) members.set(name, value)
    }
    // Of several members with one name, the last one counts. The others do not pass to another object.
    const counting = new Map(former.map((part) => [part.name, part]))
    /** @type {[Part, string][]} */
    const written = former
      .filter((part) => members.has(part.name) && (isInPlace || counting.get(part.name) === part))
      .map((part) => [part, counting.get(part.name) === part ? this.#write(members.get(part.name), part, isInPlace) : part.text])
    for (const [name, value] of members) {
      if (!counting.has(name))
        written.push([placeAfter(former, `${JSON.stringify(name)}:`), this.#write(value, undefined, false)])
    }
    return written
  }
}

/** @type {(former: Part[], label: string) => Part} a new place, indented like the last one */
function placeAfter(former, label) {
  const indentation = /^\s*/.exec(former.at(-1)?.before ?? '')
  return { value: undefined, name: '', text: '', before: indentation + label, after: '' }
}
