// The changes of the visible topics, and the values that the page has seen.
//
// The feed is read in short requests rather than as a stream. A browser opens only six connections to a node for all its tabs
// together, and proxies hold streams back.

import { get, hasStatus } from '../net/api.js'
import { link, on } from '../net/link.js'
import { SHOWN_MAX, sizeOf } from '../ui/message.js'

/** The form in which the tree reads records. */
export const FORM = { details: true, qos: true, json: false, preview: 256 }

/** The limit of a node for one request. */
const FILTERS_MAX = 32
/** Proxies refuse URLs of 8 KiB. */
const URL_LENGTH_MAX = 6000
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
   * Returns the latest change of each topic since the last call. If the topics are not the same, it returns all values.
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
        return page.items
      } catch (error) {
        if (hasStatus(error, 410)) return []
        throw error
      }
    })
    return (await Promise.all(pages)).flat()
  }
}

/** @typedef {import('../ui/message.js').Payload & Pick<Api['Record'], 'revision' | 'timestamp'>} Seen */

/** @type {Map<string, Seen[]>} the topic that has changed last is the last */
const seen = new Map()
on('account', () => seen.clear())

/** @type {(topic: string) => Seen[]} oldest first */
export const valuesSeen = (topic) => seen.get(topic) ?? []

/** @param {Api['Record']} record */
export function remember(record) {
  const { topic, revision, timestamp } = record
  const values = valuesSeen(topic)
  const last = values.at(-1)
  if (last && last.revision > revision) return
  if (last?.revision === revision && last.timestamp === timestamp) {
    if (record.truncated) return
    values.pop()
  }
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
  if (seen.size > SEEN_TOPICS_MAX) seen.delete([...seen.keys()][0])
}
