// The oldest raised alerts. A node reads all that the user may read to find them, so a long list is read rarely.

import { get, getText, hasStatus } from '../net/api.js'
import { on } from '../net/link.js'
import { cellsOf } from '../objects/columns.js'
import { elementsOf, membersOf, plain } from '../objects/json.js'

/** The alert topics per second that one page makes its node read: at most, and while none of them changes. */
const [RATE_MAX, RATE_IDLE] = [20_000, 3000]

/** @param {string} text an item, whose numbers must keep their digits */
function parseItem(text) {
  const { alert, object, topic, since, unknown, values, computed } = Object.fromEntries(membersOf(text))
  return {
    alert: plain(alert),
    object: plain(object),
    topic: plain(topic),
    since: Date.parse(plain(since)) * 1000,
    isUnknown: unknown === 'true',
    /** `null` if the values were too large for the topic. */
    cells: values === 'null' ? null : [...cellsOf(values, '$', 0), ...membersOf(computed)],
  }
}

export class Raised {
  /** @type {ReturnType<typeof parseItem>[]} */
  items = []
  count = 0
  /** @type {string[]} those of the alert topics that the user may read */
  filters = []
  /** The time of the cluster, µs, when the list was read, and the time of the page, ms. */
  #read = { now: 0, at: 0 }
  /** The position in the feed up to which the list is current. */
  #since = ''
  #isForced = true

  /**
   * @param {Query<'/v1/raised-alerts', 'get'>} query
   * @param {AbortSignal} signal
   */
  constructor(query, signal) {
    this.query = query
    this.signal = signal
    on('written', () => (this.#isForced = true), signal)
  }

  /** The time of the cluster, µs. Ages count from it, since the clock of the browser may be wrong. */
  get now() {
    return this.#read.now + (Date.now() - this.#read.at) * 1000
  }

  async refresh() {
    const rate = this.count / (Math.abs(Date.now() - this.#read.at) / 1000)
    // The feed has neither new definitions nor changed rights, so an idle list is read too.
    if (!this.#isForced && (rate > RATE_MAX || (rate > RATE_IDLE && !(await this.#hasChanged())))) return
    this.#isForced = false
    const text = await getText('/v1/raised-alerts', this.query, this.signal).catch((error) => {
      // No alert has the name.
      if (!hasStatus(error, 404)) throw error
    })
    if (!text) return void Object.assign(this, { items: [], count: 0, filters: [] })
    const { items, count, filters, now, revision } = Object.fromEntries(membersOf(text))
    Object.assign(this, { items: elementsOf(items).map(parseItem), count: Number(count), filters: JSON.parse(filters) })
    this.#read = { now: Number(now), at: Date.now() }
    this.#since = revision
  }

  async #hasChanged() {
    const query = { filter: this.filters, since: this.#since, limit: 1 }
    // A feed refuses more than 32 filters.
    const page = await get('/v1/changes', query, this.signal).catch(() => undefined)
    if (!page || page.items.length || page.more) return true
    this.#since = page.next
    return false
  }
}
