// The live result of a query.

import { hasStatus, Problem } from '../net/api.js'
import { checkLink, link, untilVisible, wait } from '../net/link.js'
import { streamLines } from '../net/stream.js'
import { parseAnswer } from './columns.js'

/** Longer than a query may take, and than two heartbeats; ms. */
const SILENCE_MS = 35_000
const RETRY_MS_MAX = 10_000

export class LiveResult {
  /** @type {import('./columns.js').Row[]} */
  rows = []
  /** The number of all matches. */
  count = 0
  mismatched = 0
  /** @type {Api['ObjectDoubt'][]} */
  doubts = []
  /** @type {string | null | undefined} the position of the next page, if more rows follow */
  after
  /** When the last line arrived, ms; 0 before the first result. */
  currentAt = 0
  /** `ended`: a repetition would fail too. */
  state = /** @type {'loading' | 'live' | 'stale' | 'ended'} */ ('loading')
  /** @type {Problem | undefined} */
  error

  /**
   * Keeps the result current until `signal` aborts. The rows stay until a new result replaces them. `prepare` returns the
   * query of each attempt.
   *
   * @type {(prepare: () => Promise<object>, signal: AbortSignal, changed: (isReset?: boolean) => void) => Promise<void>}
   */
  async follow(prepare, signal, changed) {
    Object.assign(this, { state: 'loading', error: undefined, after: undefined })
    changed()
    const { currentAt: formerAt } = this
    for (let pause = 0; !signal.aborted; await untilVisible()) {
      const begun = Date.now()
      const error = await prepare()
        .then((query) => this.#read(query, signal, changed))
        .catch((error) => error)
      if (signal.aborted) return
      this.error = error instanceof Problem ? error : undefined
      const status = this.error?.body.status ?? 500
      this.state = status < 500 && status !== 429 ? 'ended' : 'stale'
      // Rows of another query, or of former rights, must not stand beside the refusal.
      const areWrong = hasStatus(error, 401, 403) || (this.state === 'ended' && this.currentAt === formerAt)
      if (areWrong) Object.assign(this, { rows: [], count: 0, mismatched: 0, doubts: [], after: undefined, currentAt: 0 })
      changed()
      if (this.state === 'ended') return
      // Each attempt may cost the node a scan.
      pause = Date.now() - begun > RETRY_MS_MAX ? 500 : Math.min(2 * pause || 500, RETRY_MS_MAX)
      await Promise.all([wait(pause, 'link', 'visibilitychange'), checkLink()])
    }
  }

  /** @type {(query: object, signal: AbortSignal, changed: (isReset?: boolean) => void) => Promise<void>} */
  async #read(query, signal, changed) {
    const silent = new AbortController()
    const watch = () => setTimeout(() => silent.abort(), SILENCE_MS)
    let timer = watch()
    const parameters = { ...query, feed: 'continuous', consistency: link.state === 'stale' ? 'local' : undefined }
    for await (const line of streamLines('/v1/objects', parameters, AbortSignal.any([signal, silent.signal]))) {
      if (signal.aborted) return
      if (!line) continue
      clearTimeout(timer)
      timer = watch()
      const update = parseAnswer(line)
      if (update.error) throw new Problem(update.error)
      this.#apply(update)
      changed(update.reset)
    }
  }

  /** @param {ReturnType<typeof parseAnswer>} update */
  #apply({ reset, removed = [], rows, count, mismatched, doubts = [], after }) {
    const leaving = new Set([...removed, ...rows.map(({ topic }) => topic)])
    const left = new Map(this.rows.filter(({ topic }) => leaving.has(topic)).map((row) => [row.topic, row.cells]))
    const next = reset ? [] : this.rows.filter(({ topic }) => !leaving.has(topic))
    for (const row of rows) {
      if (!reset) row.former = { at: performance.now(), cells: left.get(row.topic) ?? new Map() }
      next.splice(row.index, 0, row)
    }
    Object.assign(this, { rows: next, count, mismatched, doubts, after, currentAt: Date.now(), state: 'live', error: undefined })
  }
}
