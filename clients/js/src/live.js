// A copy as its user sees it: sorted, checked by a schema, and with the queued writes.

import { check } from './errors.js'
import { warnOfOptions } from './options.js'
import { isSame, withValue } from './records.js'
import { Emitter, Stream } from './signals.js'
import { byTopic, checkTopic, matches } from './topics.js'

/** @import { StandardSchemaV1 } from '@standard-schema/spec' */
/** @import { CallOptions, Change, LiveEvents, LiveState, TopicRecord } from '../index.js' */
/** @import { Copy } from './copy.js' */
/** @import { Link } from './link.js' */
/** @import { Queue } from './queue.js' */

/** A reader with more unread changes gets only the latest further one of each topic. */
const BACKLOG_MAX = 1000

/** @type {(record: TopicRecord, schema: StandardSchemaV1) => TopicRecord} */
function validated(record, schema) {
  let result
  try {
    result = schema['~standard'].validate(record.value)
    check(!(result instanceof Promise), 'the schema must be synchronous')
  } catch (error) {
    result = { issues: [{ message: String(error) }] }
  }
  return Object.assign(withValue(record), result.issues ? { issues: result.issues } : { value: result.value })
}

/** @extends {Emitter<LiveEvents<any>>} */
export class Live extends Emitter {
  /** @type {LiveState} */
  state = 'loading'
  /** @type {Error | undefined} */
  error
  revision = 0
  asOf = new Date(0)
  /** @type {Map<string, TopicRecord<any>>} */
  #records = new Map()
  #isSorted = true
  #parts
  #stops

  /** @param {{ link: Link, copy: Copy, queue: Queue, schema?: StandardSchemaV1, release: () => void, warn: (text: string) => void }} parts */
  constructor(parts) {
    super({ names: ['change', 'state', 'invalid'], warn: parts.warn })
    const { copy, queue, release } = (this.#parts = parts)
    /** @param {string[]} topics */
    const matching = (topics) => topics.filter((topic) => matches(copy.filter, topic))
    this.#stops = [release]
    // Later, so that the caller can add its listeners first.
    queueMicrotask(() => {
      if (this.state === 'closed') return
      this.#stops.unshift(
        copy.on('step', (topics) => this.#refresh(topics)),
        queue.on('step', (topics) => this.#refresh(matching(topics))),
      )
      this.#refresh([...copy.records.keys(), ...matching([...queue.entries.keys()])])
    })
  }

  /** @param {string[]} topics */
  #refresh(topics) {
    const { link, copy, queue, schema } = this.#parts
    if (this.state === 'closed') return
    if (copy.error) {
      if (link.state !== 'closed') this.error = copy.error
      return this.close()
    }
    const changes = []
    for (const topic of topics) {
      const [entry, former] = [queue.entries.get(topic), this.#records.get(topic)]
      let record = entry ? entry.record : copy.records.get(topic)
      if (isSame(record, former)) continue
      if (record && schema) record = validated(record, schema)
      if (record) this.#records.set(topic, record)
      else this.#records.delete(topic)
      if (!former) this.#isSorted = false
      changes.push({ topic, record })
    }
    const [{ position }, former] = [copy, this.state]
    this.revision = position?.revision ?? 0
    this.asOf = new Date(position?.asOf ?? 0)
    this.state = !position ? 'loading' : copy.isCurrent ? 'live' : 'stale'
    for (const change of changes) {
      if (change.record?.issues) this.emit('invalid', change.record)
      this.emit('change', change)
    }
    if (this.state !== former) this.emit('state', this.state)
  }

  /** @type {(promise: Promise<void>, options?: CallOptions) => Promise<void>} */
  async #wait(promise, options) {
    await this.#parts.link.wait(promise, options)
    if (this.error) throw this.error
    check(this.state !== 'closed', 'the copy is closed')
  }

  get ready() {
    return this.#wait(this.until('state', () => this.state !== 'loading'))
  }

  /** @param {CallOptions} [options] */
  sync(options) {
    warnOfOptions(options, ['timeout', 'signal'], this.#parts.warn)
    return this.#wait(
      this.#parts.copy.sync(() => {}),
      options,
    )
  }

  changes() {
    /** @type {Stream<Change<any>>} */
    const stream = new Stream(
      this.on('change', (change) => stream.push(change, stream.items.size < BACKLOG_MAX ? change : change.topic)),
    )
    this.until('state', () => this.state === 'closed').then(() => stream.end(this.error))
    return stream
  }

  close() {
    if (this.state === 'closed') return
    this.state = 'closed'
    for (const stop of this.#stops) stop()
    this.emit('state', this.state)
  }

  list(filter = '#') {
    checkTopic(filter, true)
    return [...this.values()].filter(({ topic }) => filter === '#' || matches(filter, topic))
  }

  get #sorted() {
    if (!this.#isSorted)
      this.#records = new Map([...this.#records.values()].sort(byTopic).map((record) => [record.topic, record]))
    this.#isSorted = true
    return this.#records
  }

  get size() {
    return this.#records.size
  }

  /** @param {string} topic */
  get(topic) {
    return this.#records.get(topic)
  }

  /** @param {string} topic */
  has(topic) {
    return this.#records.has(topic)
  }

  keys() {
    return this.#sorted.keys()
  }

  values() {
    return this.#sorted.values()
  }

  entries() {
    return this.#sorted.entries()
  }

  [Symbol.iterator]() {
    return this.entries()
  }

  /** @type {ReadonlyMap<string, TopicRecord<any>>['forEach']} */
  forEach(visit, self) {
    for (const [topic, record] of this) visit.call(self, record, topic, this)
  }
}
