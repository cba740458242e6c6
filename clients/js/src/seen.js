// The times of the changes that the program has just read or made. The library's estimate of the cluster's clock lags by up to the
// duration of a connect. A queued write that is dated by it alone could lose against a change that the program has already seen.

/** A change can be this much later than an estimate: a connect takes up to 6 s, and a timestamp may be 5 s ahead. */
const MARGIN_MS = 11_000

/** Keeps each time for at least `MARGIN_MS`. All times are of the cluster, in ms. */
export class SeenTimes {
  #now
  /** @type {Map<string, number>} */
  #newer = new Map()
  /** @type {Map<string, number>} */
  #older = new Map()
  #rotatedAt = performance.now()

  /** @param {() => number} now */
  constructor(now) {
    this.#now = now
  }

  /** @type {(topic: string, time: number) => void} */
  add(topic, time) {
    if (time < this.#now() - MARGIN_MS) return
    if (performance.now() - this.#rotatedAt > MARGIN_MS) {
      this.#older = this.#newer
      this.#newer = new Map()
      this.#rotatedAt = performance.now()
    }
    this.#newer.set(topic, Math.max(time, this.#newer.get(topic) ?? 0))
  }

  /** @param {string} topic */
  latest(topic) {
    return Math.max(this.#newer.get(topic) ?? 0, this.#older.get(topic) ?? 0)
  }
}
