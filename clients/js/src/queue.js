// Offline writes: the last one of each topic waits for a connection, and is sent with the time at which it was made.

import { check, OutcomeUnknown, QUOTA_EXCEEDED, Refused, Superseded } from './errors.js'
import { randomName } from './link.js'
import { momentOf, timeOf } from './moment.js'
import { takeOptions, warnOfOptions } from './options.js'
import { draftOf, VALUE_OPTIONS, withValue } from './records.js'
import { Emitter } from './signals.js'

/** @import { DatabaseEvents, TopicRecord, ValueOptions, Written } from '../index.js' */
/** @import { Link } from './link.js' */
/** @import { Draft } from './records.js' */
/** @import { Store } from './store.js' */

/**
 * `after` and `timestamp` are times of the cluster, in ms. The latter is fixed before the first attempt, so that a repetition changes nothing.
 *
 * @typedef {Draft & import('./moment.js').Moment & { id: string, after: number, timestamp?: number }} Queued
 */
/**
 * `number` orders it among the program's calls. `earlier` resolves after the direct writes of its topic that precede it, with their time.
 *
 * @typedef {{ queued: Queued, record?: TopicRecord, number: number, earlier?: Promise<number> }} Entry
 */
/**
 * @typedef {object} Parts
 * @property {Link} link
 * @property {Promise<Store> | undefined} store
 * @property {(topic: string) => number} latest the newest time that the program may have seen for a topic
 * @property {(draft: Draft, timestamp: string) => Promise<Written>} write
 * @property {(topic: string, value: unknown, options: ValueOptions) => Draft} draftOf
 * @property {<E extends 'refused' | 'error' | 'warning'>(event: E, detail: DatabaseEvents[E]) => void} report
 */

const TOPICS_MAX = 10_000
/** The name of its rows in the store, which is no filter. */
const SPACE = '$queue'
/** Enough to order two times, ms. */
const INSTANT = 0.002
/** Interval of the search for writes that other users of the store have left, and the longest pause on full disks; ms. */
const SWEEP_MS = 2000
const RETRY_MS_MAX = 10_000

/** @type {(id: string, queued?: Queued) => [string, Queued | undefined]} */
const rowOf = (id, queued) => [id, queued && { ...queued, steady: undefined }]

/** @typedef {{ step: string[] }} QueueEvents */

/** @extends {Emitter<QueueEvents>} */
export class Queue extends Emitter {
  /** @type {Map<string, Entry>} */
  entries = new Map()
  #parts
  /** Reading the store and each addition run one after another. */
  settled
  #count = 0
  /** @type {Map<string, Promise<number>>} the unfinished direct writes, as `earlier` of an entry */
  #direct = new Map()
  /** @type {Set<string>} the rows of the last sweep */
  #swept = new Set()
  /** @type {Error | undefined} of the first write that was discarded since `flushed` last failed, unless a newer change has won */
  #refusal
  #flushing = 0

  /** @param {Parts} parts */
  constructor(parts) {
    super()
    const { link, store, report } = (this.#parts = parts)
    this.settled = this.#restore().catch((error) => report('error', error))
    // A failure of the store is reported when it opens, and with each write.
    const sweep = () => link.session && (this.settled = this.settled.then(() => this.#adopt()).catch(() => {}))
    const timer = store && setInterval(sweep, SWEEP_MS)
    const stop = link.on('state', () => {
      const { error } = link
      if (!error) return
      stop()
      clearInterval(timer)
      this.settled = this.settled.then(() => this.#reportUnsent(error))
      this.emit('step', [])
    })
  }

  /** @returns {Promise<Queued[]>} */
  async #rows() {
    const rows = await (await this.#parts.store)?.read(SPACE)
    return [...(rows?.values() ?? [])].sort((one, other) => one.madeAt - other.madeAt)
  }

  async #restore() {
    for (const queued of await this.#rows()) {
      const former = this.entries.get(queued.topic)
      this.#enter({ queued, number: 0 })
      if (former) await this.#save(former.queued.id)
    }
  }

  /** Takes over the rows that have outlasted a sweep: their tab or program has ended. */
  async #adopt() {
    const rows = (await this.#rows()).filter(({ topic }) => !this.entries.has(topic))
    for (const queued of rows)
      if (this.#swept.has(queued.id) && !this.entries.has(queued.topic)) this.#enter({ queued, number: 0 })
    this.#swept = new Set(rows.map(({ id }) => id))
  }

  /** @param {Error} error the end of the link */
  #reportUnsent(error) {
    const { link, store, report } = this.#parts
    if (!store) this.entries.forEach(({ record }, topic) => report('refused', { topic, value: record?.value, error }))
    else if (this.size && link.state === 'refused') report('error', error)
    if (store && this.size) report('warning', `queued writes stay in the store, unsent (${this.size}): ${error.message}`)
  }

  get size() {
    return this.entries.size
  }

  /** @type {(topic: string, value: unknown, options?: ValueOptions) => Promise<void>} */
  async put(topic, value, options = {}) {
    options = takeOptions(options, VALUE_OPTIONS)
    await this.#add(this.#parts.draftOf(topic, value, options))
  }

  /** @type {(topic: string, options?: never) => Promise<void>} */
  async delete(topic, options) {
    warnOfOptions(options, [], (text) => this.#parts.report('warning', text))
    await this.#add(draftOf('delete', topic, '', {}))
  }

  /** @param {never} [options] */
  async flushed(options) {
    const { link, report } = this.#parts
    warnOfOptions(options, [], (text) => report('warning', text))
    this.#flushing++
    await this.settled
    await this.until('step', () => !this.size || link.error)
    const error = this.size ? link.error : this.#refusal
    // All calls that have waited together get it.
    if (!--this.#flushing) this.#refusal = undefined
    if (error) throw error
  }

  /** Follows the end of the link. Fails if writes remain that no store keeps. */
  checkClosed() {
    if (this.#parts.store || !this.size) return
    const [first] = this.entries.keys()
    const wasSent = [...this.entries.values()].some(({ queued }) => queued.timestamp)
    const advice = 'await queue.flushed() first, or connect with the option store'
    throw new (wasSent ? OutcomeUnknown : Refused)(`queued writes are discarded (${this.size}), such as ${first}: ${advice}`)
  }

  /**
   * Runs a direct write after the queued writes of its topics that precede it, and before those that follow.
   *
   * @type {<T>(topics: string[], options: import('../index.js').CallOptions, write: () => Promise<T>) => Promise<T>}
   */
  inTurn(topics, options, write) {
    const [{ link }, count] = [this.#parts, this.#count]
    const isFree = () => link.error || topics.every((topic) => (this.entries.get(topic)?.number ?? Infinity) > count)
    const written = this.settled.then(() => (isFree() ? write() : link.wait(this.until('step', isFree), options).then(write)))
    const bound = () => (link.lastSession ? link.lastSession.now() + link.lastSession.lag : 0)
    const time = written.then(bound, (error) => (error instanceof OutcomeUnknown ? bound() : 0))
    for (const topic of topics) {
      time.then((time) => link.seen.add(topic, time))
      const all = Promise.all([time, this.#direct.get(topic) ?? 0]).then((times) => Math.max(...times))
      this.#direct.set(topic, all)
      all.then(() => this.#direct.get(topic) === all && this.#direct.delete(topic))
    }
    return written
  }

  /** @param {Draft} draft */
  #add(draft) {
    const { link, latest } = this.#parts
    if (link.error) throw link.error
    const queued = { ...draft, ...momentOf(link.lastSession), id: randomName(), after: latest(draft.topic) }
    const entry = { queued, number: ++this.#count, earlier: this.#direct.get(draft.topic) }
    const added = this.settled.then(async () => {
      const former = this.entries.get(draft.topic)?.queued
      check(former || this.size < TOPICS_MAX, 'the queue is full: await queue.flushed()')
      queued.after = Math.max(queued.after, former?.timestamp ?? former?.after ?? 0)
      await (await this.#parts.store)?.write(SPACE, [rowOf(queued.id, queued), ...(former ? [rowOf(former.id)] : [])])
      this.#enter(entry)
    })
    this.settled = added.catch(() => {})
    return added
  }

  /** @param {Entry} entry */
  #enter(entry) {
    const { topic, bytes, contentType, properties, madeAt, expiresIn } = entry.queued
    const isSending = this.entries.has(topic)
    const times = { timestamp: new Date(madeAt), expiresAt: expiresIn ? new Date(madeAt + expiresIn * 1000) : undefined }
    if (bytes.length) entry.record = withValue({ topic, bytes, contentType, properties, ...times, revision: 0, pending: true })
    this.entries.set(topic, entry)
    this.emit('step', [topic])
    if (!isSending) this.#send(topic)
  }

  /** @type {(id: string, queued?: Queued) => Promise<unknown> | undefined} */
  #save(id, queued) {
    const { store, report } = this.#parts
    return store?.then((store) => store.write(SPACE, [rowOf(id, queued)])).catch((error) => report('error', error))
  }

  /**
   * Runs for as long as the topic has an entry.
   *
   * @param {string} topic
   */
  async #send(topic) {
    const { link, report } = this.#parts
    for (let last = 0, failures = 0, corrections = 0; ;) {
      await link.until('state', () => link.session || link.error)
      const entry = this.entries.get(topic)
      const earlier = (await entry?.earlier) ?? 0
      const { session } = link
      if (!entry || link.error) return
      if (!session || this.entries.get(topic) !== entry) continue
      const { queued, record } = entry
      last = queued.timestamp ??= Math.max(timeOf(queued, session), Math.max(queued.after, earlier, last) + INSTANT)
      await this.#save(queued.id, queued)
      const error = await this.#attempt(queued, last)
      if (link.error) return
      if (!error) link.seen.add(topic, last)
      const isLatest = () => this.entries.get(topic) === entry
      if (error && isLatest()) {
        if (error instanceof OutcomeUnknown) continue
        if (Object(error).code === QUOTA_EXCEEDED) {
          if (!failures) report('warning', `queued writes wait for room in the cluster${error.message.slice(topic.length)}`)
          await this.#pause(Math.min(250 * 2 ** failures++, RETRY_MS_MAX))
          continue
        }
        if (error.message.startsWith(`${topic}: timestamp-ahead`) && !corrections++) {
          // The clocks have drifted apart since the connection began, or the cluster's was set back.
          Object.assign(queued, { timestamp: undefined, after: (last = 0) })
          entry.earlier = undefined
          if (link.session === session) link.interrupt('the time of the cluster has changed')
          continue
        }
      }
      // A write that the program has replaced meanwhile is no loss.
      if (error && isLatest()) {
        if (!(error instanceof Superseded)) this.#refusal ??= error
        report('refused', { topic, value: record?.value, error })
      }
      await this.#save(queued.id)
      if (!isLatest()) continue
      this.entries.delete(topic)
      return void this.emit('step', [topic])
    }
  }

  /** @type {(queued: Queued, time: number) => Promise<Error | undefined>} */
  async #attempt(queued, time) {
    const deadline = queued.expiresIn && time + queued.expiresIn * 1000
    try {
      const { applied } = await this.#parts.write({ ...queued, deadline }, (time / 1000).toFixed(6))
      return applied ? undefined : new Superseded(`${queued.topic}: a newer change stays`)
    } catch (error) {
      return /** @type {Error} */ (error)
    }
  }

  /** @type {(duration: number) => Promise<void>} it also ends with the connection */
  #pause(duration) {
    return new Promise((resolve) => {
      function end() {
        stop()
        clearTimeout(timer)
        resolve()
      }
      const [timer, stop] = [setTimeout(end, duration), this.#parts.link.on('state', end)]
    })
  }
}
