// The calls of a program, and the subscriptions that they share.

import { checkHidden, Former, isSpreadText, patchOf } from './changes.js'
import { FIXED } from './connection.js'
import { Copy, MARKER } from './copy.js'
import { check, ConditionFailed, Refused } from './errors.js'
import { exchange } from './exchange.js'
import { isObject, Original } from './json.js'
import { Link } from './link.js'
import { Live } from './live.js'
import { takeOptions, warnOfOptions } from './options.js'
import { Questions } from './questions.js'
import { Queue } from './queue.js'
import { contentOf, decode, draftOf, encode, VALUE_OPTIONS, withValue } from './records.js'
import { Requests } from './requests.js'
import { Service } from './service.js'
import { Emitter, Stream } from './signals.js'
import { byTopic, checkTopic, matches } from './topics.js'
import { controlsOf, Writer } from './writer.js'

/** @import * as api from '../index.js' */
/** @import { Draft } from './records.js' */

export const KEEP = Symbol.for('banyan-live.KEEP')
export const DELETE = Symbol.for('banyan-live.DELETE')

const CALL_OPTIONS = ['timeout', 'signal']
const EVENT_OPTIONS = [...VALUE_OPTIONS, ...CALL_OPTIONS]
const WRITE_OPTIONS = [...EVENT_OPTIONS, 'ifRevision', 'ifAbsent', 'ifPresent', 'timestamp']
const UNREAD_EVENTS_MAX = 100_000
/** Keeps the position of a quiet copy within the time for which the cluster stores deletions. */
const SYNC_MS = 3_600_000
/** So many different warnings are logged only once. */
const WARNINGS_MAX = 100
const SPREAD_TEXT = 'an object has one member for each character: was a text that is not JSON spread into it?'

/** @extends {Emitter<api.DatabaseEvents>} */
export class Database extends Emitter {
  #link
  #writer
  #store
  #requests
  #questions
  /** @type {import('./intake.js').Host} */
  #host
  /** @type {Set<Service>} */
  #services = new Set()
  /** @type {Set<Live>} the open copies with a schema */
  #checked = new Set()
  /** @type {Set<unknown>} */
  #warnings = new Set()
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
    super({ names: ['state', 'disconnect', 'refused', 'error', 'warning'], warn: (text) => this.#warn(text) })
    options = takeOptions(options, ['username', 'password', 'store', 'timeout', 'mqtt'])
    const { store, username = '' } = options
    // history.js uses the public field.
    const link = (this.link = this.#link = new Link(urls, options))
    this.#writer = new Writer(link)
    this.#questions = new Questions({ link, warn: this.#warn })
    this.#host = {
      urls,
      options,
      link,
      acquire: (filter) => this.#acquire(filter, false),
      disconnected: (cause) => this.emit('disconnect', cause),
      groups: new Set(),
    }
    this.#requests = new Requests(
      link,
      (filter) => this.#hold(filter, false)[0],
      (draft, options) => this.#publish(draft, options),
    )
    for (const [name, value] of Object.entries({ ...FIXED, properties: undefined })) {
      const warn = () => this.#warn(`mqtt.${name} has no effect, because the library sets it`)
      if ((Object(options.mqtt)[name] ?? value) !== value) queueMicrotask(warn)
    }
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
          link.seen.latest(topic),
          ...this.#copiesOf(topic).map(({ records }) => +(records.get(topic)?.timestamp ?? 0) + 1),
        ),
      write: (draft, timestamp) => this.#write(draft, { timeout: Infinity }, { timestamp }),
      draftOf: (topic, value, options) => this.#draftOfPut(topic, value, options),
      report: (event, detail) => this.#report(event, detail),
    })
    const timer = setInterval(() => this.#copies.forEach((copy) => copy.sync(() => {}).catch(() => {})), SYNC_MS)
    link.on('message', (packet) => {
      if (packet.retain || packet.topic === MARKER) for (const copy of this.#copies.values()) copy.receive(packet)
    })
    link.on('disconnect', this.#host.disconnected)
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
    if (this.emit(event, detail) || this.#warnings.has(detail)) return
    if (event !== 'warning') return console.error('banyan-live:', detail)
    if (this.#warnings.size < WARNINGS_MAX) this.#warnings.add(detail)
    console.warn('banyan-live:', detail)
  }

  /** @param {string} text */
  #warn = (text) => this.#report('warning', text)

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
    return this.#hold(filter, needsRecords)
  }

  /** @type {(filter: string, needsRecords: boolean) => [Copy, () => void]} */
  #hold(filter, needsRecords) {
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
    options = takeOptions(options, ['schema'])
    const { schema } = options
    check(!schema || schema['~standard'], 'schema must be a Standard Schema')
    const [copy, release] = this.#acquire(filter)
    if (this.#store && !this.#kept.has(copy)) this.#kept.set(copy, this.#keep(copy))
    const live = new Live({ link: this.#link, copy, queue: this.queue, schema, release, warn: this.#warn })
    if (schema) this.#checked.add(live)
    live.on('state', (state) => state === 'closed' && this.#checked.delete(live))
    return live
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
    options = takeOptions(options, CALL_OPTIONS)
    const [copy, release] = this.#acquire(filter)
    const read = copy.sync(() => [...copy.records.values()].sort(byTopic))
    return this.#link.wait(read, options).finally(release)
  }

  /** @type {api.Database['query']} */
  query(filter, options) {
    return this.#questions.query(filter, options)
  }

  /** @type {api.Database['queryOnce']} */
  queryOnce(filter, options) {
    return this.#questions.queryOnce(filter, options)
  }

  /** @type {api.Database['object']} */
  object(topic, options) {
    return this.#questions.object(topic, options)
  }

  /** @type {api.Database['view']} */
  view(name, options) {
    return this.#questions.view(name, options)
  }

  /** @type {(topic: string, value: unknown, options: api.ValueOptions) => Draft} */
  #draftOfPut(topic, value, options) {
    const draft = draftOf('put', topic, value, options)
    this.#checkHidden(topic, () => decode(draft))
    if (isSpreadText(value)) this.#warn(SPREAD_TEXT)
    return draft
  }

  /** @type {(topic: string, written: () => unknown) => void} */
  #checkHidden(topic, written) {
    for (const record of [...this.#checked].map((live) => live.get(topic))) if (record) checkHidden(record, written())
  }

  /** @type {api.Database['put']} */
  async put(topic, value, options = {}) {
    return this.#writeInTurn(this.#draftOfPut(topic, value, options), options)
  }

  /** @type {api.Database['delete']} */
  async delete(topic, options = {}) {
    return this.#writeInTurn(draftOf('delete', topic, '', options), options)
  }

  /** @type {(draft: Draft, options: api.WriteOptions) => Promise<api.Written>} */
  #writeInTurn(draft, options) {
    options = takeOptions(options, WRITE_OPTIONS)
    const controls = controlsOf(options)
    return this.queue.inTurn([draft.topic], options, () => this.#write(draft, options, controls))
  }

  /** @type {(draft: Draft, options: api.CallOptions, controls: ReturnType<typeof controlsOf>) => Promise<api.Written>} */
  async #write(draft, options, controls) {
    const written = await this.#writer.write(draft, true, controls, options)
    const shown = this.#copiesOf(draft.topic).map((copy) =>
      copy.show(draft.topic, written.revision, written.applied && !draft.bytes.length),
    )
    // The write has succeeded even if the connection is lost now. The copies are stale then.
    if (shown.length) await this.#link.wait(Promise.all(shown), options).catch(() => {})
    return written
  }

  /**
   * Writes the draft that `change` makes of the present record, and starts again if another write came first.
   *
   * @type {(topic: string, options: api.WriteOptions, change: (record?: api.TopicRecord) => Promise<Draft | undefined>) => Promise<api.Written>}
   */
  #replace(topic, options, change) {
    return this.queue.inTurn([topic], options, async () => {
      for (let round = 1; ; round++) {
        // A store omits some properties, and the clock may have been set since an expiry was computed.
        const open = this.#copies.get(topic)
        if (this.#store || open?.records.get(topic)?.expiresAt) open?.refresh()
        const record = await this.get(topic, { timeout: options.timeout, signal: options.signal })
        const [draft, revision] = [await change(record), record?.revision ?? 0]
        try {
          return draft ? await this.#write(draft, options, controlsOf({ ifRevision: revision })) : { revision, applied: false }
        } catch (error) {
          if (!(error instanceof ConditionFailed)) throw error
        }
        await new Promise((resolve) => setTimeout(resolve, Math.random() * Math.min(2 ** round, 250)))
      }
    })
  }

  /** @type {(topic: string, change: api.Editor<any>, options?: api.WriteOptions) => Promise<api.Written>} */
  async edit(topic, change, options = {}) {
    options = takeOptions(options, EVENT_OPTIONS)
    return this.#replace(topic, options, async (record) => {
      const former = new Former(record)
      const value = await change(former.value)
      check(value !== undefined, `${topic}: the function must return the new value, KEEP or DELETE`)
      if (value === KEEP) return undefined
      return value === DELETE ? record && draftOf('delete', topic, '', {}) : former.editedTo(topic, value, options)
    })
  }

  /** @type {api.Database['patch']} */
  async patch(topic, changes, options = {}) {
    check(isObject(changes), 'a patch must be an object, in which null removes a member')
    options = takeOptions(options, [...EVENT_OPTIONS, 'create'])
    const patched = patchOf(changes)
    return this.#replace(topic, options, async (record) => {
      if (!record && !options.create)
        throw new ConditionFailed(`${topic} has no value to patch, see the option create: current revision 0`)
      const former = new Former(record)
      check(!record || isObject(former.value), `${topic} is not a JSON object: replace it with put()`)
      return former.editedTo(topic, patched(former.value), options)
    })
  }

  /** @type {Database['edit']} */
  update(topic, change, options) {
    return this.edit(topic, change, options)
  }

  /** @type {api.Database['transaction']} */
  async transaction(request, options = {}) {
    options = takeOptions(options, CALL_OPTIONS)
    check(isObject(request), 'a transaction must be an object with if, then and else')
    const [bytes] = encode(request)
    const branches = [request.then, request.else].flat()
    for (const { topic, json } of branches.map((operation) => Object(operation?.put))) {
      this.#checkHidden(topic, () => JSON.parse(new Original().spell(json ?? null)))
    }
    const operations = branches.flatMap((operation) => Object.values(operation ?? {}))
    const topics = [request.if, operations].flat().flatMap((part) => Object(part).topic ?? [])
    const answer = await this.queue.inTurn(topics, options, async () => {
      await this.#link.wait(this.#writer.drained(), options)
      return exchange(this.#link, '$db/txn', new TextDecoder().decode(bytes), options)
    })
    const shown = [...this.#copies.values()].filter((copy) => copy.hasRecords).map((copy) => copy.sync(() => {}))
    await this.#link.wait(Promise.all(shown), options).catch(() => {})
    return new Original(answer, true).value
  }

  /** @type {api.Database['publish']} */
  async publish(topic, value, options = {}) {
    options = takeOptions(options, EVENT_OPTIONS)
    await this.#publish(draftOf('event', topic, value, options), options)
  }

  /** @type {(draft: Draft, options: api.CallOptions) => Promise<unknown>} */
  #publish(draft, options) {
    // Keeps its place among the writes.
    return this.queue.inTurn([], options, () => this.#writer.write(draft, false, {}, options))
  }

  /** @type {api.Database['request']} */
  async request(topic, value = null, options = {}) {
    options = takeOptions(options, EVENT_OPTIONS)
    return this.#requests.send(draftOf('event', topic, value, options), options)
  }

  /** @type {api.Database['serve']} */
  serve(filter, handler, options = {}) {
    if (this.#link.error) throw this.#link.error
    const service = new Service(filter, handler, options, {
      host: this.#host,
      publish: (draft) => this.#publish(draft, { timeout: Infinity }),
      report: (error) => this.#report('error', error),
    })
    this.#services.add(service)
    service
      .until('step', () => service.error)
      .then(() => service.close())
      .then(() => this.#services.delete(service))
    return service
  }

  /** @type {(filter: string, options?: never) => any} */
  events(filter, options) {
    warnOfOptions(options, [], this.#warn)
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
    return Object.defineProperty(stream, 'ready', { get: () => link.wait(copy.sync(() => {})) })
  }

  close() {
    return (this.#closed ??= this.#close())
  }

  async #close() {
    // Running handlers still need the link.
    if (this.#services.size) await Promise.all([...this.#services].map((service) => service.close()))
    await Promise.all([this.#link.close(), this.queue.settled, ...this.#kept.values()])
    const store = await this.#store?.catch(() => {})
    store?.close()
    this.queue.checkClosed()
  }
}
