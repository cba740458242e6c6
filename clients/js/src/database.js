// The calls of a program, and the subscriptions that they share.

import { Copy, MARKER } from './copy.js'
import { check, checkOptions, ConditionFailed, Refused } from './errors.js'
import { Link } from './link.js'
import { Live } from './live.js'
import { Queue } from './queue.js'
import { contentOf, decode, draftOf, VALUE_OPTIONS, withValue } from './records.js'
import { Emitter, Stream } from './signals.js'
import { byTopic, checkTopic, matches } from './topics.js'
import { controlsOf, Writer } from './writer.js'

/** @import * as api from '../index.js' */
/** @import { Draft } from './records.js' */

const CALL_OPTIONS = ['timeout', 'signal']
const EVENT_OPTIONS = [...VALUE_OPTIONS, ...CALL_OPTIONS]
const WRITE_OPTIONS = [...EVENT_OPTIONS, 'ifRevision', 'ifAbsent', 'ifPresent', 'timestamp']
const UNREAD_EVENTS_MAX = 100_000
/** Keeps the position of a quiet copy within the time for which the cluster stores deletions. */
const SYNC_MS = 3_600_000

/** @extends {Emitter<api.DatabaseEvents>} */
export class Database extends Emitter {
  #link
  #writer
  #store
  /** @type {Map<string, Copy>} a connection has one subscription for each filter */
  #copies = new Map()
  /** @type {Map<Copy, Promise<void>>} the copies that are being saved */
  #kept = new Map()
  /** @type {Promise<void> | undefined} */
  #closed

  /**
   * @param {string[]} urls
   * @param {api.ConnectOptions} options
   */
  constructor(urls, options) {
    super()
    checkOptions(options, ['username', 'password', 'store', 'timeout', 'mqtt'])
    const { store, username = '' } = options
    // history.js uses the public field.
    const link = (this.link = this.#link = new Link(urls, options))
    this.#writer = new Writer(link)
    if (store) {
      this.#store = import('./store.js')
        .then(({ open }) => open(store, username))
        .catch((cause) => Promise.reject(new Refused(`cannot open the store ${store}: ${cause.message}`)))
    }
    this.queue = new Queue({
      link,
      store: this.#store,
      // A Date has no microseconds.
      latest: (topic) =>
        Math.max(
          this.#writer.writtenUntil.get(topic) ?? 0,
          ...this.#copiesOf(topic).map(({ records }) => +(records.get(topic)?.timestamp ?? 0) + 1),
        ),
      write: (draft, timestamp) => this.#write(draft, { timeout: Infinity }, { timestamp }),
      report: (event, detail) => this.#report(event, detail),
    })
    const timer = setInterval(() => this.#copies.forEach((copy) => copy.sync(() => {}).catch(() => {})), SYNC_MS)
    link.on('message', (packet) => {
      if (packet.retain || packet.topic === MARKER) for (const copy of this.#copies.values()) copy.receive(packet)
    })
    link.on('state', (state) => {
      if (link.error) clearInterval(timer)
      for (const copy of this.#copies.values()) copy.restart()
      this.emit('state', state)
    })
  }

  get state() {
    return this.#link.state
  }

  /** @type {import('./queue.js').Parts['report']} */
  #report(event, detail) {
    if (!this.emit(event, detail)) console.error('banyan-live:', detail)
  }

  /** @param {string} topic */
  #copiesOf(topic) {
    return [...this.#copies.values()].filter(({ filter, hasRecords }) => hasRecords && matches(filter, topic))
  }

  /**
   * Returns the copy of `filter`, and the function that releases it.
   *
   * @type {(filter: string, needsRecords?: boolean) => [Copy, () => void]}
   */
  #acquire(filter, needsRecords = true) {
    checkTopic(filter, true)
    const known = this.#copies.get(filter)
    const copy = known && !known.error ? known : new Copy(this.#link, filter)
    this.#copies.set(filter, copy)
    if (!copy.users || (needsRecords && !copy.hasRecords)) copy.restart()
    copy.users++
    copy.hasRecords ||= needsRecords
    const release = () => {
      if (--copy.users) return
      copy.end(new Refused('the copy is closed'))
      if (this.#copies.get(filter) !== copy) return
      this.#copies.delete(filter)
      this.#link.request((client) => client.unsubscribe(filter))
    }
    return [copy, release]
  }

  /** @type {api.Database['live']} */
  live(filter, options = {}) {
    checkOptions(options, ['schema'])
    const { schema } = options
    check(!schema || schema['~standard'], 'schema must be a Standard Schema')
    const [copy, release] = this.#acquire(filter)
    if (this.#store && !this.#kept.has(copy)) this.#kept.set(copy, this.#keep(copy))
    return new Live({ link: this.#link, copy, queue: this.queue, schema, release })
  }

  /** @param {Copy} copy */
  async #keep(copy) {
    /** @param {boolean} isPaused */
    function pause(isPaused) {
      if (copy.isPaused === isPaused) return
      copy.isPaused = isPaused
      copy.restart()
    }
    pause(true)
    try {
      const earlier = [...this.#kept].map(([{ error }, saved]) => error && saved)
      const [store] = await Promise.all([this.#store?.catch(() => {}), this.queue.settled, ...earlier])
      if (store) await (await import('./store.js')).keep(store, copy, () => pause(false))
    } catch (error) {
      this.#report('error', error)
    }
    pause(false)
    this.#kept.delete(copy)
  }

  /** @type {(topic: string, options?: api.CallOptions) => Promise<api.TopicRecord<any> | undefined>} */
  async get(topic, options) {
    checkTopic(topic)
    return (await this.list(topic, options))[0]
  }

  /** @type {(filter: string, options?: api.CallOptions) => Promise<api.TopicRecord<any>[]>} */
  async list(filter, options = {}) {
    checkOptions(options, CALL_OPTIONS)
    const [copy, release] = this.#acquire(filter)
    return this.#link
      .wait(
        copy.sync(() => [...copy.records.values()].sort(byTopic)),
        options,
      )
      .finally(release)
  }

  /** @type {api.Database['put']} */
  async put(topic, value, options = {}) {
    return this.#writeAfterQueue(draftOf('put', topic, value, options), options)
  }

  /** @type {api.Database['delete']} */
  async delete(topic, options = {}) {
    return this.#writeAfterQueue(draftOf('delete', topic, '', options), options)
  }

  /** @type {(draft: Draft, options: api.WriteOptions) => Promise<api.Written>} */
  async #writeAfterQueue(draft, options) {
    checkOptions(options, WRITE_OPTIONS)
    // Now, because the caller may reuse the object.
    const controls = controlsOf(options)
    const { queue } = this
    const isFree = () => !queue.entries.has(draft.topic) || this.#link.error
    await queue.settled
    if (!isFree()) await this.#link.wait(queue.until('step', isFree), options)
    return this.#write(draft, options, controls)
  }

  /** @type {(draft: Draft, options: api.CallOptions, controls: ReturnType<controlsOf>) => Promise<api.Written>} */
  async #write(draft, options, controls) {
    const written = await this.#writer.write(draft, true, controls, options)
    const shown = this.#copiesOf(draft.topic).map((copy) =>
      copy.show(draft.topic, written.revision, written.applied && !draft.bytes.length),
    )
    // The write has succeeded even if the connection is lost now. The copies are stale then.
    if (shown.length) await this.#link.wait(Promise.all(shown), options).catch(() => {})
    return written
  }

  /** @type {(topic: string, change: api.Updater<any>, options?: api.WriteOptions) => Promise<api.Written>} */
  async update(topic, change, options = {}) {
    checkOptions(options, EVENT_OPTIONS)
    for (let round = 1; ; round++) {
      const record = await this.get(topic, { timeout: options.timeout, signal: options.signal })
      // Decoded again, because `change` may modify its argument.
      const former = record && decode({ ...record, bytes: record.bytes.slice() })
      const value = await change(former)
      check(value !== undefined || JSON.stringify(former) === JSON.stringify(record?.value), 'the function must return the value')
      const conditional = { ...options, ifRevision: record?.revision ?? 0 }
      try {
        return await (value === undefined ? this.delete(topic, conditional) : this.put(topic, value, conditional))
      } catch (error) {
        if (!(error instanceof ConditionFailed)) throw error
      }
      await new Promise((resolve) => setTimeout(resolve, Math.random() * Math.min(2 ** round, 250)))
    }
  }

  /** @type {api.Database['publish']} */
  async publish(topic, value, options = {}) {
    checkOptions(options, EVENT_OPTIONS)
    const draft = draftOf('event', topic, value, options)
    // Keeps its place among the writes.
    await this.queue.settled
    await this.#writer.write(draft, false, {}, options)
  }

  /** @type {api.Database['events']} */
  events(filter) {
    const link = this.#link
    const [copy, release] = this.#acquire(filter, false)
    const stop = link.on('message', (packet) => {
      if (packet.retain || packet.topic[0] === '$' || !matches(filter, packet.topic)) return
      if (stream.items.size < UNREAD_EVENTS_MAX) stream.push(withValue(contentOf(packet)))
      else stream.end(new Refused(`${filter}: too many events are unread: read faster`))
    })
    /** @type {Stream<api.Message<any>>} */
    const stream = new Stream(() => [stop(), release()])
    copy.until('step', () => copy.error).then(() => stream.end(link.state === 'closed' ? undefined : copy.error))
    return /** @type {any} */ (Object.defineProperty(stream, 'ready', { get: () => link.wait(copy.sync(() => {})) }))
  }

  close() {
    return (this.#closed ??= this.#close())
  }

  async #close() {
    await Promise.all([this.#link.close(), this.queue.settled, ...this.#kept.values()])
    if (this.#store)
      await this.#store.then(
        (store) => store.close(),
        () => {},
      )
    else
      this.queue.entries.forEach(({ record }, topic) =>
        this.#report('refused', { topic, value: record?.value, error: /** @type {Error} */ (this.#link.error) }),
      )
  }
}
