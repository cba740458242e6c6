// The changes of the visible topics, and the values that the page has seen.
//
// The feed is read in short requests rather than as a stream. A browser opens only six connections to a node for all its tabs
// together, and proxies hold streams back.

import { get, hasStatus } from '../net/api.js'
import { link, on } from '../net/link.js'
import { SHOWN_MAX, sizeOf } from '../ui/message.js'

/** The form in which the tree reads records. */
export const FORM = { details: true, qos: true, json: false, preview: 256 }
export const SAMPLED = 'The page reads visible topics twice a second, so it misses values in between.'

/** The limit of a node for one request. */
const FILTERS_MAX = 32
/** Proxies refuse URLs of 8 KiB. */
const URL_LENGTH_MAX = 6000
/** A topic that has not been read for longer may have had values that the page has missed; ms. */
const UNREAD_MAX_MS = 10_000
const SEEN_TOPICS_MAX = 128
const SEEN_VALUES_MAX = 300
/** For each topic, characters. */
const SEEN_LENGTH_MAX = 4 * SHOWN_MAX

/** @type {(topics: string[]) => string[][]} */
function batches(topics) {
  /** @type {string[][]} */
  const all = []
  let length = Infinity
  for (const topic of topics) {
    const added = encodeURIComponent(topic).length
    if (added > URL_LENGTH_MAX) continue
    if (length + added > URL_LENGTH_MAX || all[0].length === FILTERS_MAX) {
      all.unshift([])
      length = 0
    }
    all[0].push(topic)
    length += added
  }
  return all
}

export class Feed {
  /** @type {Map<string, string>} the position of each batch of the last call */
  #cursors = new Map()
  #period = link.period

  /**
   * Returns the latest change of each topic since the last call. If the topics are not the same, it returns all values. The
   * changes are also added to the values seen.
   *
   * @type {(topics: string[], signal: AbortSignal) => Promise<Api['ChangeItem'][]>}
   */
  async changes(topics, signal) {
    // Another node may not have reached these positions.
    const former = this.#period === link.period ? this.#cursors : undefined
    this.#period = link.period
    this.#cursors = new Map()
    const pages = batches([...new Set(topics)].filter((topic) => !topic.startsWith('$'))).map(async (filter) => {
      const key = filter.join('#')
      try {
        const page = await get('/v1/changes', { filter, since: former?.get(key), consistency: 'local', ...FORM }, signal)
        this.#cursors.set(key, page.next)
        for (const change of page.items) (change.deleted ? rememberDeletion : remember)(change)
        filter.forEach(markRead)
        return page.items
      } catch (error) {
        if (hasStatus(error, 410)) return []
        throw error
      }
    })
    return (await Promise.all(pages)).flat()
  }
}

/**
 * `knownUntil` is set if the next value did not follow directly: the topic was deleted, or the page did not read it for a while.
 *
 * @typedef {import('../ui/message.js').Payload & Pick<Api['Record'], 'revision' | 'timestamp'> & { knownUntil?: number }} Seen
 */

/** @type {Map<string, Seen[]>} the topic that has changed last is the last */
const seen = new Map()
on('account', () => seen.clear())

/** @type {(topic: string) => Seen[]} oldest first */
export const valuesSeen = (topic) => seen.get(topic) ?? []

/** @type {WeakMap<Seen[], { at: number, period: AbortController }>} the last read of each topic */
const reads = new WeakMap()

/** @type {(topic: string) => void} */
const markRead = (topic) => void reads.set(valuesSeen(topic), { at: Date.now(), period: link.period })

/** @type {(topic: string) => boolean} whether the page has read the topic lately, and has had no failure of its node since */
export function isFollowed(topic) {
  const read = reads.get(valuesSeen(topic))
  return link.state === 'ready' && read?.period === link.period && Date.now() - read.at < UNREAD_MAX_MS
}

/** @param {Api['Record']} deletion */
function rememberDeletion({ topic, revision, timestamp }) {
  const last = valuesSeen(topic).at(-1)
  if (last && last.revision < revision) last.knownUntil ??= Math.max(last.timestamp, timestamp)
}

/** @param {Api['Record']} record */
export function remember(record) {
  const { topic, revision, timestamp } = record
  const values = valuesSeen(topic)
  const last = values.at(-1)
  if (last && last.revision > revision) return
  if (last?.revision === revision && last.timestamp === timestamp) {
    if (record.truncated) return
    values.pop()
  } else if (last && !isFollowed(topic)) last.knownUntil ??= last.timestamp
  /** @type {(value: Seen) => number} */
  const lengthOf = (value) => (value.payload ?? value.payload_base64 ?? '').length
  // A slice would keep the whole text in memory.
  const [payload, payload_base64] = [record.payload, record.payload_base64].map((text) =>
    structuredClone(text?.slice(0, SHOWN_MAX)),
  )
  values.push({ revision, timestamp, payload, payload_base64, size: lengthOf(record) > SHOWN_MAX ? sizeOf(record) : record.size })
  while (values.length > SEEN_VALUES_MAX || values.reduce((sum, value) => sum + lengthOf(value), 0) > SEEN_LENGTH_MAX)
    values.shift()
  seen.delete(topic)
  seen.set(topic, values)
  markRead(topic)
  if (seen.size > SEEN_TOPICS_MAX) seen.delete([...seen.keys()][0])
}
