// A live query. Each message takes its result from one true state to the next.

import { check, NotAllowed, PartialResult, refusalOf, Refused } from './errors.js'
import { parseExactly } from './json.js'
import { reuse, textOf } from './keys.js'
import { encode, METADATA_BYTES_MAX } from './records.js'
import { EMPTY, Subscription } from './subscription.js'
import { checkTopic } from './topics.js'

/** @import { Doubt, QueryOptions } from '../index.js' */
/** @import { Parts } from './subscription.js' */

export const QUERY_OPTIONS = [
  'where',
  'params',
  'orderBy',
  'order',
  'after',
  'limit',
  'select',
  'count',
  'groupBy',
  'total',
  'allowPartial',
]
/** Contains the characters that JSON permits and a string of MQTT does not [MQTT-1.5.4]. */
const UNSAFE = /[\x7f-\x9f\ud800-\uffff]/g

/**
 * Removes the entries of `removed` and `changed`, and inserts the latter at their indexes, which ascend.
 *
 * @type {<T>(former: readonly T[], idOf: (entry: T) => string, removed: string[] | 'all', changed: [number, T][]) => readonly T[]}
 */
function updated(former, idOf, removed, changed) {
  const ids = new Set([...(removed === 'all' ? former.map(idOf) : removed), ...changed.map(([, entry]) => idOf(entry))])
  if (!ids.size) return former
  const byId = new Map(former.map((entry) => [idOf(entry), entry]))
  const kept = [...byId].filter(([id]) => !ids.has(id)).map(([, entry]) => entry)
  const entries = []
  let next = 0
  for (const [index, entry] of changed) {
    while (entries.length < index && next < kept.length) entries.push(kept[next++])
    entries.push(reuse(byId.get(idOf(entry)), entry))
  }
  return reuse(former, entries.concat(kept.slice(next)))
}

export class Query extends Subscription {
  #question
  #allowsPartial

  /**
   * @param {Parts} parts
   * @param {string} filter
   * @param {QueryOptions} options
   */
  constructor(parts, filter, { orderBy, groupBy, allowPartial, ...others }) {
    super(parts, `query ${filter}`, 'the node has not finished the scan: narrow the filter, or raise timeout')
    checkTopic(filter, true)
    this.#allowsPartial = allowPartial
    const given = Object.entries({ filter, ...others, order_by: orderBy, group_by: groupBy })
    const [bytes] = encode(Object.fromEntries(given.filter(([, value]) => value !== null)))
    const text = new TextDecoder().decode(bytes)
    this.#question = text.replace(UNSAFE, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)
    const size = bytes.length + this.#question.length - text.length
    check(size < METADATA_BYTES_MAX, 'the options of a query exceed 15 kB: shorten them')
  }

  /** @type {Subscription['request']} each attempt has its own topic, so that the rest of an abandoned one is ignored */
  request(identifier) {
    return { filter: `$query/${identifier}`, userProperties: { 'banyan-query': this.#question } }
  }

  /** @type {Subscription['answered']} */
  answered(answer) {
    // A query gets QoS 0, so any other code is a refusal.
    if (answer.code) this.end(refusalOf(this.label, answer))
  }

  /** @type {Subscription['receive']} */
  receive({ topic, payload }) {
    if (topic !== this.attempt?.filter) return
    const text = String(payload)
    const message = JSON.parse(text)
    if (message.error) return this.#fail(message.error)
    const { revision, reset, count, mismatched = 0, removed, groups = [] } = message
    const { after, doubts = [], too_large: tooLarge } = message
    if (tooLarge && !this.#allowsPartial) {
      const advice = 'Select fewer paths, or pass allowPartial to accept a part'
      return this.end(new PartialResult(`${this.label}: objects that are too large to judge: ${tooLarge}. ${advice}`))
    }
    const former = this.result ?? EMPTY
    /** @type {{ items: any[], groups: any[], removed_groups?: unknown[] }} totals are doubles in the node too */
    const exact = parseExactly(text, message)
    this.show({
      rows: updated(
        former.rows,
        (row) => row.topic,
        reset ? 'all' : removed,
        exact.items.map(({ index, topic, json, computed }) => [index, { topic, value: json, ...(computed && { computed }) }]),
      ),
      groups: updated(
        former.groups,
        (group) => textOf(group.key),
        reset ? 'all' : (exact.removed_groups ?? []).map(textOf),
        groups.map((/** @type {any} */ { index, ...group }, /** @type {number} */ at) => [
          index,
          { ...group, key: exact.groups[at].key },
        ]),
      ),
      count,
      mismatched,
      doubts: reuse(former.doubts, doubts),
      after,
      revision,
    })
  }

  /** @param {{ status: number, title?: string, detail?: string }} problem */
  #fail({ status, title, detail = title }) {
    if (status === 429 || status >= 500) return this.retry(String(detail))
    this.end(new (status === 401 || status === 403 ? NotAllowed : Refused)(`${this.label}: ${detail}`))
  }
}
