// The subscription of one filter, and the records that the cluster has confirmed. docs/internals/live-copy.md explains the rules.

import { identifiersOf } from './connection.js'
import { IMPLEMENTATION_SPECIFIC, refusalOf } from './errors.js'
import { annotation, isSame, recordOf } from './records.js'
import { Emitter } from './signals.js'

/** @import { IPublishPacket } from 'mqtt' */
/** @import { TopicRecord } from '../index.js' */
/** @import { Answer } from './connection.js' */
/** @import { Link } from './link.js' */

/** @typedef {{ cluster: string, since: number, revision: number, asOf: number, isNarrowed: boolean }} Position */
/** @typedef {[topic: string, record: TopicRecord | undefined, reset?: string]} Update */

export const MARKER = '$SYS/marker'
const IDENTIFIER_MAX = 2 ** 28 - 1
/** The time for which a written value is awaited before a marker is requested, ms. */
const DELIVERY_MS = 100

let lastIdentifier = 0
export const nextIdentifier = () => (lastIdentifier = (lastIdentifier % IDENTIFIER_MAX) + 1)

/** @typedef {{ step: string[] }} CopyEvents `step` follows every change of its fields, and has the changed topics */

/** @extends {Emitter<CopyEvents>} */
export class Copy extends Emitter {
  /** @type {Map<string, TopicRecord>} */
  records = new Map()
  /** @type {Position | undefined} present once `records` is complete */
  position
  isCurrent = false
  /** @type {Error | undefined} present once it has ended */
  error
  users = 0
  /** False while it has served only for events. */
  hasRecords = false
  /** While it is read from the store, it does not subscribe. */
  isPaused = false
  #link
  /** Each load has another, so that the rest of an abandoned one is ignored. 0 without a subscription. */
  #identifier = 0
  /** The identifier of the last complete load. Changes have it until the node has begun the next one. */
  #loaded = 0
  /** @type {{ updates: Update[], isFull?: boolean, isUnrequested?: boolean, isNarrowed: boolean } | undefined} */
  #load
  /** Numbers of requests for a marker: the last one that is needed, that was sent, and that was answered. */
  #needed = 0
  #sent = 0
  #answered = 0
  /** The revision of the last request's SUBACK. Markers before it belong to resets. */
  #awaitedRevision = Infinity
  #isRefreshing = false

  /**
   * @param {Link} link
   * @param {string} filter
   */
  constructor(link, filter) {
    super()
    this.#link = link
    this.filter = filter
  }

  /** Abandons the subscription, and makes a new one as soon as possible. */
  restart() {
    this.#identifier = 0
    this.#load = undefined
    this.isCurrent = false
    this.error ??= this.#link.error
    this.emit('step', [])
    queueMicrotask(() => this.#request())
  }

  /** Makes the next `sync` replace all records, even the unchanged ones. */
  refresh() {
    if (this.#isRefreshing) return
    this.#isRefreshing = true
    this.#identifier = 0
  }

  /** @param {Error} error */
  end(error) {
    this.error ??= error
    this.restart()
  }

  /**
   * Calls `read` at a marker that is requested after this call.
   *
   * @type {<T>(read: () => T) => Promise<T>}
   */
  sync(read) {
    const needed = (this.#needed = this.#sent + 1)
    queueMicrotask(() => this.#request())
    return new Promise((resolve, reject) =>
      this.until('step', () => {
        if (this.error) reject(this.error)
        else if (this.#answered >= needed) resolve(read())
        else return false
        return true
      }),
    )
  }

  /**
   * Resolves when the copy shows an acknowledged write or a newer one, or has ended.
   *
   * @type {(topic: string, revision: number, isDeletion: boolean) => Promise<void>}
   */
  async show(topic, revision, isDeletion) {
    const needed = this.#sent + 1
    // The write may have changed nothing, or a topic that the user cannot read.
    const timer = setTimeout(() => this.sync(() => {}).catch(() => {}), DELIVERY_MS)
    await this.until('step', () => {
      const shown = this.records.get(topic) ?? (isDeletion ? this.position : undefined)
      return this.error || this.#answered >= needed || (revision && this.isCurrent && shown && shown.revision >= revision)
    })
    clearTimeout(timer)
  }

  #request() {
    const { session } = this.#link
    const isNew = !this.#identifier
    const isMarkerDue = !this.#load && this.#answered === this.#sent && this.#needed > this.#sent
    if (!session || this.error || this.isPaused || !(isNew || isMarkerDue)) return
    /** @type {Record<string, string>} */
    const userProperties = { 'banyan-marker': 'on' }
    if (isNew) {
      const { position } = this
      const resumes = position?.cluster === session.cluster && !position.isNarrowed && !this.#isRefreshing
      if (resumes) userProperties['banyan-since'] = String(position.since)
      this.#identifier = nextIdentifier()
      this.#load = { updates: [], isFull: !resumes, isNarrowed: false }
    }
    this.#sent++
    this.#awaitedRevision = Infinity
    const properties = { subscriptionIdentifier: this.#identifier, userProperties }
    this.#link.request(
      (client) => client.subscribe(this.filter, { qos: 1, rap: true, rh: isNew && this.hasRecords ? 0 : 2, properties }),
      (answer) => properties.subscriptionIdentifier === this.#identifier && this.#subscribed(answer),
    )
  }

  /** @param {Answer} answer */
  #subscribed(answer) {
    // The node has no quorum.
    if (answer.code === IMPLEMENTATION_SPECIFIC) return this.#link.interrupt(answer.reason)
    if (answer.code >= 0x80) return this.end(refusalOf(this.filter, answer))
    this.#awaitedRevision = Number(answer.annotations.revision)
    if (!answer.annotations.narrowed) return
    if (this.#load?.isFull) this.#load.isNarrowed = true
    else if (this.position && !this.position.isNarrowed) {
      this.position.isNarrowed = true
      this.restart()
    }
  }

  /** @param {IPublishPacket} packet a value or deletion; true if it is of this subscription, but of no load */
  isChange(packet) {
    return identifiersOf(packet).includes(this.#loaded) && !annotation(packet, 'reset-revision')
  }

  /** @param {IPublishPacket} packet a marker, a value or a deletion, of any subscription */
  receive(packet) {
    if (!identifiersOf(packet).includes(this.#identifier)) return
    const { topic } = packet
    const [revision, reset] = [Number(annotation(packet, 'revision')), annotation(packet, 'reset-revision')]
    // The user's rights have changed.
    if (reset) this.#load ??= { updates: [], isFull: true, isUnrequested: true, isNarrowed: true }
    const timestamp = Number(annotation(packet, 'timestamp'))
    if (this.hasRecords && revision && timestamp) this.#link.seen.add(topic, timestamp * 1000)
    if (topic === MARKER) this.#mark(revision, reset)
    else if (!this.hasRecords) return
    else if (this.#load) this.#load.updates.push([topic, recordOf(packet), reset])
    // Further topics of a transaction may follow. An empty message that has deleted nothing has no revision.
    else if (revision) this.#apply([[topic, recordOf(packet)]], revision, revision - 1)
  }

  /** @type {(revision: number, reset?: string) => void} */
  #mark(revision, reset) {
    const [load, session] = [this.#load, this.#link.session]
    if (!session || (load?.isUnrequested && !reset)) return
    /** @type {Map<string, TopicRecord | undefined>} */
    const updates = new Map()
    if (load) {
      if (load.isFull || reset) for (const topic of this.records.keys()) updates.set(topic, undefined)
      for (const [topic, record, own] of load.updates) if (!reset || own === reset) updates.set(topic, record)
      if (this.hasRecords)
        this.position = { cluster: session.cluster, since: 0, revision: 0, asOf: 0, isNarrowed: load.isNarrowed }
    }
    this.#load = undefined
    this.#loaded = this.#identifier
    this.isCurrent = true
    if (revision >= this.#awaitedRevision) this.#answered = this.#sent
    if (this.#isRefreshing) {
      for (const [topic, record] of updates)
        if (record && isSame(this.records.get(topic), record)) this.records.set(topic, record)
    }
    this.#isRefreshing = false
    this.#apply(updates, revision, revision)
    this.#request()
  }

  /** @type {(updates: Iterable<Update>, revision: number, since: number) => void} */
  #apply(updates, revision, since) {
    const { position, records } = this
    const changed = []
    for (const [topic, record] of updates) {
      if (isSame(records.get(topic), record)) continue
      if (record) records.set(topic, record)
      else records.delete(topic)
      changed.push(topic)
    }
    if (position) {
      position.since = Math.max(position.since, since)
      position.revision = Math.max(position.revision, revision)
      position.asOf = Date.now()
    }
    this.emit('step', changed)
  }
}
