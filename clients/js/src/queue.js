// Offline writes: the last one of each topic waits for a connection, and is sent with the time at which it was made.

import { check, checkOptions, OutcomeUnknown } from './errors.js'
import { randomName } from './link.js'
import { draftOf, VALUE_OPTIONS, withValue } from './records.js'
import { Emitter } from './signals.js'

/** @import { DatabaseEvents, TopicRecord, ValueOptions } from '../index.js' */
/** @import { Link } from './link.js' */
/** @import { Draft } from './records.js' */
/** @import { Store } from './store.js' */

/**
 * `madeAt` is a time of this device. `after` and `timestamp` are times of the cluster; the latter is fixed before the first
 * attempt, so that a repetition changes nothing. All are in ms.
 *
 * @typedef {Draft & { id: string, madeAt: number, after: number, timestamp?: number }} Queued
 */
/**
 * @typedef {object} Parts
 * @property {Link} link
 * @property {Promise<Store> | undefined} store
 * @property {(topic: string) => number} latest the newest time that the program may have seen for a topic
 * @property {(draft: Draft, timestamp: string) => Promise<unknown>} write
 * @property {<E extends 'refused' | 'error'>(event: E, detail: DatabaseEvents[E]) => void} report
 */

const TOPICS_MAX = 10_000
/** The name of its rows in the store, which is no filter. */
const SPACE = '$queue'
/** Enough to order two times, ms. */
const INSTANT = 0.002

/** @extends {Emitter<{ step: string[] }>} */
export class Queue extends Emitter {
  /** @type {Map<string, { queued: Queued, record?: TopicRecord }>} */
  entries = new Map()
  #parts
  /** Reading the store and each addition run one after another. */
  settled
  #madeAt = 0

  /** @param {Parts} parts */
  constructor(parts) {
    super()
    this.#parts = parts
    this.settled = this.#restore().catch((error) => parts.report('error', error))
    parts.link.on('state', () => parts.link.error && this.emit('step', []))
  }

  async #restore() {
    const rows = await (await this.#parts.store)?.read(SPACE)
    for (const queued of [...(rows?.values() ?? [])].sort((one, other) => one.madeAt - other.madeAt)) this.#enter(queued)
  }

  get size() {
    return this.entries.size
  }

  /** @type {(topic: string, value: unknown, options?: ValueOptions) => Promise<void>} */
  async put(topic, value, options = {}) {
    checkOptions(options, VALUE_OPTIONS)
    await this.#add(draftOf('put', topic, value, options))
  }

  /** @param {string} topic */
  async delete(topic) {
    await this.#add(draftOf('delete', topic, '', {}))
  }

  async flushed() {
    const { link } = this.#parts
    await this.settled
    await this.until('step', () => !this.size || link.error)
    if (this.size) throw link.error
  }

  /** @param {Draft} draft */
  #add(draft) {
    const { link, latest } = this.#parts
    if (link.error) throw link.error
    const madeAt = (this.#madeAt = Math.max(Date.now(), this.#madeAt + INSTANT))
    const queued = { ...draft, id: randomName(), madeAt, after: latest(draft.topic) }
    const added = this.settled.then(async () => {
      const former = this.entries.get(draft.topic)?.queued
      check(former || this.size < TOPICS_MAX, 'the queue is full: await queue.flushed()')
      queued.after = Math.max(queued.after, former?.timestamp ?? former?.after ?? 0)
      await (await this.#parts.store)?.write(SPACE, [[queued.id, queued]])
      this.#enter(queued)
    })
    this.settled = added.catch(() => {})
    return added
  }

  /** @param {Queued} queued */
  #enter(queued) {
    const { topic, bytes, contentType, properties, madeAt } = queued
    const former = this.entries.get(topic)
    const fields = { topic, bytes, contentType, properties, revision: 0, timestamp: new Date(madeAt), pending: true }
    this.entries.set(topic, { queued, record: bytes.length ? withValue(fields) : undefined })
    this.emit('step', [topic])
    if (former) this.#save(former.queued.id)
    else this.#send(topic)
  }

  /** @type {(id: string, queued?: Queued) => Promise<unknown> | undefined} */
  #save(id, queued) {
    const { store, report } = this.#parts
    return store?.then((store) => store.write(SPACE, [[id, queued]])).catch((error) => report('error', error))
  }

  /**
   * Runs for as long as the topic has an entry.
   *
   * @param {string} topic
   */
  async #send(topic) {
    const { link, write, report } = this.#parts
    for (let last = 0; ;) {
      await link.until('state', () => link.session || link.error)
      const entry = this.entries.get(topic)
      if (!entry || link.error) return
      if (!link.session) continue
      const { queued, record } = entry
      const age = Math.max(0, Date.now() - queued.madeAt)
      last = queued.timestamp ??= Math.max(link.session.now() - age, queued.after + INSTANT, last + INSTANT)
      await this.#save(queued.id, queued)
      try {
        await write(queued, (last / 1000).toFixed(6))
      } catch (error) {
        if (link.error || error instanceof OutcomeUnknown) continue
        report('refused', { topic, value: record?.value, error: /** @type {Error} */ (error) })
      }
      if (!link.error) await this.#save(queued.id)
      if (this.entries.get(topic) !== entry) continue
      this.entries.delete(topic)
      return void this.emit('step', [topic])
    }
  }
}
