// The rows or groups of a view, in the order of their keys.

import { MARKER } from './copy.js'
import { check, refusalOf } from './errors.js'
import { parseExactly } from './json.js'
import { byKey, reuse } from './keys.js'
import { annotation } from './records.js'
import { EMPTY, Subscription } from './subscription.js'
import { byTopic, checkTopic } from './topics.js'

/** @import { ViewOptions } from '../index.js' */
/** @import { Parts } from './subscription.js' */

const RESET = '$SYS/reset'
/** With the first three, the levels that a filter may have. */
const GROUP_LEVEL_MAX = 29

/** @type {(name: string, options: ViewOptions) => string} */
export function filterOfView(name, { filter, groupLevel }) {
  check(typeof name === 'string' && /^[a-z0-9_-]{1,64}$/.test(name), `${name} is not the name of a view: use 1 to 64 of a-z0-9_-`)
  if (groupLevel === undefined) {
    checkTopic((filter ??= '#'), true)
    return `$view/${name}/rows/${filter}`
  }
  check(filter === undefined, 'groups cover the whole view: omit filter, or use query()')
  if (groupLevel === 'all') return `$view/${name}/groups/#`
  const isLevel = Number.isInteger(groupLevel) && groupLevel >= 0 && groupLevel <= GROUP_LEVEL_MAX
  check(isLevel, `the level of groups must be a whole number up to ${GROUP_LEVEL_MAX}, or "all"`)
  return `$view/${name}/groups${'/+'.repeat(groupLevel)}`
}

/** @param {string} level has a string as it is, unless that looks like JSON */
function elementOf(level) {
  const text = decodeURIComponent(level)
  try {
    const value = parseExactly(text, JSON.parse(text))
    return value === Infinity || value === -Infinity ? text : value
  } catch {
    return text
  }
}

/** @type {(topic: string, text: string) => any[]} the rows of one record, or one group */
function entriesOf(topic, text) {
  if (!text) return []
  const [, , kind, ...levels] = topic.split('/')
  const json = JSON.parse(text)
  if (kind === 'rows') return parseExactly(text, json).map((/** @type {object} */ row) => ({ topic: levels.join('/'), ...row }))
  return [{ key: levels.map(elementOf), ...Object.fromEntries(Object.entries(json).filter(([, total]) => total !== null)) }]
}

/** @type {(one: any, other: any) => number} */
const byPlace = (one, other) => byKey(one.key, other.key) || ('topic' in one ? byTopic(one, other) : 0)

/** @type {(sorted: any[], entry: any) => number} the index after the last entry that does not follow `entry` */
function indexAfter(sorted, entry) {
  let [low, high] = [0, sorted.length]
  while (low < high) {
    const middle = (low + high) >> 1
    if (byPlace(sorted[middle], entry) > 0) high = middle
    else low = middle + 1
  }
  return low
}

export class View extends Subscription {
  #filter
  /** @type {'rows' | 'groups'} */
  #kind
  /** @type {Map<string, any[]>} by the topic of their message */
  #entries = new Map()
  /** @type {Map<string, any[]> | undefined} replaces `#entries` at the next marker */
  #load

  /**
   * @param {Parts} parts
   * @param {string} filter
   */
  constructor(parts, filter) {
    const [, name, kind] = filter.split('/')
    super(parts, `view ${name}`, 'it is not defined, or not built yet: check with banyanctl view list')
    this.#filter = filter
    this.#kind = kind === 'rows' ? kind : 'groups'
  }

  get isLoading() {
    return !this.attempt?.isAccepted || Boolean(this.#load?.size)
  }

  /** @type {Subscription['request']} */
  request() {
    this.#load = new Map()
    return { filter: this.#filter, userProperties: { 'banyan-marker': 'on' } }
  }

  /** @type {Subscription['answered']} */
  answered(answer) {
    if (answer.code >= 0x80) this.end(refusalOf(this.label, answer))
  }

  /** @type {Subscription['receive']} */
  receive(packet) {
    if (packet.properties?.subscriptionIdentifier !== this.attempt?.identifier) return
    const [{ topic }, text, revision] = [packet, String(packet.payload), Number(annotation(packet, 'revision'))]
    if (topic === RESET) this.#reset(JSON.parse(text).error)
    else if (topic === MARKER) this.#mark(revision)
    else if (!this.#load) this.#change(topic, entriesOf(topic, text), revision)
    else this.#load.set(topic, this.#reused(topic, entriesOf(topic, text)))
  }

  /** @type {(topic: string, entries: any[]) => any[]} */
  #reused(topic, entries) {
    return entries.map((entry, index) => reuse(this.#entries.get(topic)?.[index], entry))
  }

  /** @param {string | null} error with it, no rows follow for now */
  #reset(error) {
    this.#load = new Map()
    if (error) this.#entries.clear()
    if (error && this.result) this.result = { ...EMPTY, revision: this.result.revision }
    this.markStale(error ?? undefined)
  }

  /** @param {number} revision */
  #mark(revision) {
    this.#entries = this.#load ?? this.#entries
    this.#load = undefined
    this.#show([...this.#entries.values()].flat().sort(byPlace), revision)
  }

  /** @type {(topic: string, entries: any[], revision: number) => void} */
  #change(topic, entries, revision) {
    const result = this.result ?? EMPTY
    const sorted = [...result[this.#kind]]
    entries = this.#reused(topic, entries)
    for (const entry of this.#entries.get(topic) ?? []) sorted.splice(indexAfter(sorted, entry) - 1, 1)
    for (const entry of entries) sorted.splice(indexAfter(sorted, entry), 0, entry)
    if (entries.length) this.#entries.set(topic, entries)
    else this.#entries.delete(topic)
    this.#show(sorted, Math.max(revision, result.revision))
  }

  /** @type {(sorted: any[], revision: number) => void} */
  #show(sorted, revision) {
    const former = this.result?.[this.#kind]
    const isSame = former?.length === sorted.length && sorted.every((entry, index) => entry === former[index])
    const count = this.#kind === 'rows' ? sorted.length : sorted.reduce((sum, group) => sum + group.count, 0)
    this.show({ ...EMPTY, [this.#kind]: isSame ? former : sorted, count, revision })
  }
}
