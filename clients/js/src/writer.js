// Sends writes in order, and again after a lost connection. Their keys make each take effect once.

import { check, IMPLEMENTATION_SPECIFIC, OutcomeUnknown, refusalOf, Refused } from './errors.js'
import { randomName } from './link.js'
import { sizeOf } from './records.js'
import { attemptOn, obstacleTo } from './resend.js'

/** @import { WriteOptions, Written } from '../index.js' */
/** @import { Answer, Session } from './connection.js' */
/** @import { Link } from './link.js' */
/** @import { Draft } from './records.js' */

/**
 * @typedef {object} Write
 * @property {Draft} draft
 * @property {boolean} retain
 * @property {Record<string, string | false | undefined>} controls
 * @property {import('./resend.js').Attempt} [first]
 * @property {Session} [last]
 * @property {(written: Written) => void} resolve
 * @property {(error: Error) => void} reject
 */

/** Room in a packet for its header and the control properties, bytes. */
const OVERHEAD_BYTES = 400

/** @type {(write: Write, cause: Error) => Error} */
const failureOf = ({ first, draft }, cause) =>
  first ? new OutcomeUnknown(`${draft.topic} may have been written: ${cause.message}`, { cause }) : cause

/** @type {(options: WriteOptions) => Write['controls']} */
export function controlsOf(options) {
  const { ifRevision, ifAbsent, ifPresent, timestamp } = options
  check(timestamp === undefined || (timestamp instanceof Date && +timestamp >= 0), 'timestamp must be a Date')
  return {
    // The node refuses `undefined`, which must not make the write unconditional.
    'if-revision': 'ifRevision' in options && String(ifRevision),
    'if-absent': ifAbsent && 'on',
    'if-present': ifPresent && 'on',
    timestamp: timestamp && (+timestamp / 1000).toFixed(6),
  }
}

export class Writer {
  #link
  #name = randomName()
  #number = 0
  /** @type {Promise<Written> | undefined} */
  #last
  /** @type {Set<Write>} unanswered, oldest first */
  #writes = new Set()
  /** Packets without an answer on this connection, also those of writes that have timed out. */
  #inFlight = 0

  /** @param {Link} link */
  constructor(link) {
    this.#link = link
    link.on('state', () => {
      this.#inFlight = 0
      this.#send()
    })
  }

  /** @type {(draft: Draft, retain: boolean, controls: Write['controls'], options: WriteOptions) => Promise<Written>} */
  write(draft, retain, controls, options) {
    options.signal?.throwIfAborted()
    return (this.#last = new Promise((resolve, reject) => {
      const write = /** @type {Write} */ ({ draft, retain, controls })
      const answered = new Promise((resolve, reject) => Object.assign(write, { resolve, reject }))
      this.#writes.add(write)
      this.#send()
      // A write that is still in the set has timed out, or was aborted.
      this.#link
        .wait(answered, options, () => !write.first)
        .then(resolve, (error) => reject(this.#writes.delete(write) ? failureOf(write, error) : error))
    }))
  }

  /** Resolves when the latest write has ended. */
  async drained() {
    await this.#last?.catch(() => {})
  }

  #send() {
    const { session, error } = this.#link
    for (const write of this.#writes) {
      if (error) this.#fail(write, error)
      else if (!session || this.#inFlight >= session.window) return
      else if (write.last !== session) this.#publish(write, session)
    }
  }

  /** @type {(write: Write, session: Session) => void} */
  #publish(write, session) {
    const { draft, retain, controls, first } = write
    const { topic, bytes, contentType, properties, deadline, extras } = draft
    const expiresIn = deadline === undefined ? draft.expiresIn : (deadline - session.now()) / 1000
    if (Number(expiresIn) <= 0) return this.#fail(write, new Refused(`${topic}: the value has expired before it could be sent`))
    if (bytes.length + sizeOf([topic, contentType, properties, extras]) + OVERHEAD_BYTES > session.packetMax) {
      return this.#fail(write, new Refused(`${topic}: the value exceeds packet_bytes_max (${session.packetMax}): split it`))
    }
    const obstacle = obstacleTo(first, session)
    if (obstacle) return this.#fail(write, new Refused(obstacle))
    if (!first) controls.sequence = `${this.#name}:${++this.#number}`
    write.first ??= attemptOn(session)
    write.last = session
    const userProperties = { ...properties }
    for (const [name, value] of Object.entries(controls)) if (value) userProperties[`banyan-${name}`] = value
    if (draft.neverExpires) userProperties['banyan-expiry'] = 'never'
    const packet = {
      ...extras,
      userProperties,
      ...(contentType && { contentType }),
      ...(expiresIn && { messageExpiryInterval: Math.ceil(expiresIn) }),
    }
    this.#inFlight++
    this.#link.upload(
      bytes.length,
      (client) => client.publish(topic, /** @type {Buffer} */ (bytes), { qos: 1, retain, properties: packet }),
      (answer) => this.#settle(write, session, answer),
    )
  }

  /** @type {(write: Write, session: Session, answer: Answer) => void} */
  #settle(write, session, answer) {
    const { code, annotations } = answer
    this.#writes.delete(write)
    if (code < 0x80) write.resolve({ revision: Number(annotations.revision ?? 0), applied: !annotations.superseded })
    else {
      // A node checks rights and room before it finds the answer to an earlier attempt.
      if (write.first?.session === session || code === IMPLEMENTATION_SPECIFIC) write.first = undefined
      this.#fail(write, refusalOf(write.draft.topic, answer))
    }
    this.#inFlight--
    this.#send()
  }

  /** @type {(write: Write, cause: Error) => void} */
  #fail(write, cause) {
    this.#writes.delete(write)
    write.reject(failureOf(write, cause))
  }
}
