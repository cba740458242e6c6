// The subscription behind the result of a query or a view: it is made again on each connection, after a failure, and for `sync`.

import { nextIdentifier } from './copy.js'
import { IMPLEMENTATION_SPECIFIC, Refused, Unavailable } from './errors.js'
import { Emitter } from './signals.js'

/** @import { IPublishPacket } from 'mqtt' */
/** @import { CallOptions, Result } from '../index.js' */
/** @import { Answer, Session } from './connection.js' */
/** @import { Link } from './link.js' */

/** @typedef {{ link: Link, warn: (text: string) => void }} Parts */
/** @typedef {{ filter: string, userProperties: Record<string, string> }} Request */

const FIRST_PAUSE_MS = 200
const PAUSE_MS_MAX = 30_000
/** With 0x83, a node reports either such a mistake or that it has no quorum. */
const MISTAKE = /^\S+-(invalid|unsupported):/

/** @type {Result<any>} */
export const EMPTY = Object.freeze({
  rows: Object.freeze([]),
  groups: Object.freeze([]),
  count: 0,
  mismatched: 0,
  doubts: Object.freeze([]),
  after: undefined,
  revision: 0,
})

/** @typedef {{ step: void }} SubscriptionEvents `step` follows every change of `result`, `isCurrent` and `error` */

/**
 * A subclass implements `request`, `answered` and `receive`.
 *
 * @extends {Emitter<SubscriptionEvents>}
 */
export class Subscription extends Emitter {
  /** @type {Result<any> | undefined} present once it is complete */
  result
  isCurrent = false
  /** @type {Error | undefined} present once it has ended */
  error
  users = 0
  /** @type {{ session: Session, identifier: number, filter: string, isAccepted?: boolean } | undefined} */
  attempt
  /** @type {string | undefined} the last temporary failure, until the next result */
  problem
  #parts
  /** @type {(() => void)[] | undefined} present from the start on */
  #stops
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer
  #pause = FIRST_PAUSE_MS
  #failedAt = -Infinity
  /** Numbers of attempts: the last one that `sync` needs, that has begun, and that has had a result. */
  #needed = 0
  #begun = 0
  #shown = 0

  /**
   * @param {Parts} parts
   * @param {string} label begins the texts of its errors
   * @param {string} delay explains why an accepted subscription has no result yet
   */
  constructor(parts, label, delay) {
    super()
    this.#parts = parts
    this.label = label
    this.delay = delay
  }

  /** @type {(identifier: number) => Request} begins an attempt */
  request() {
    throw new TypeError('a subclass must implement this')
  }

  /** @type {(answer: Answer) => void} */
  answered() {}

  /** @type {(packet: IPublishPacket) => void} takes a message of any subscription */
  receive() {}

  /** Whether traffic on the connection may be the progress of its load. */
  get isLoading() {
    return !this.problem
  }

  start() {
    if (this.#stops || this.error) return
    const { link } = this.#parts
    this.#stops = [link.on('state', () => this.#restart()), link.on('message', (packet) => this.attempt && this.receive(packet))]
    this.#restart()
  }

  /** Resolves at its end, or with the result of an attempt that begins after this call: a SUBSCRIBE is linearizable. */
  sync() {
    const needed = (this.#needed = this.#begun + 1)
    this.#renew()
    return this.until('step', () => this.error || this.#shown >= needed)
  }

  /** An attempt without a result continues, so that frequent calls of `sync` cannot starve each other. */
  #renew() {
    if (this.attempt && this.#shown === this.#begun && this.#needed > this.#begun) this.#restart(this.isCurrent)
  }

  #restart(isCurrent = false) {
    this.#abandon()
    this.isCurrent = isCurrent
    const { link } = this.#parts
    const { session, error } = link
    if (error) return this.end(error)
    if (session && !this.error) {
      this.#begun++
      const identifier = nextIdentifier()
      const { filter, userProperties } = this.request(identifier)
      const attempt = (this.attempt = { session, identifier, filter })
      link.request(
        (client) => client.subscribe(filter, { qos: 1, properties: { subscriptionIdentifier: identifier, userProperties } }),
        (answer) => {
          if (attempt !== this.attempt) return
          if (answer.code === IMPLEMENTATION_SPECIFIC && !MISTAKE.test(answer.reason)) return link.interrupt(answer.reason)
          this.attempt.isAccepted = true
          this.answered(answer)
        },
      )
    }
    this.emit('step', undefined)
  }

  #abandon() {
    const [{ link }, { attempt }] = [this.#parts, this]
    if (attempt && attempt.session === link.session) link.request((client) => client.unsubscribe(attempt.filter))
    clearTimeout(this.#timer)
    this.attempt = undefined
    this.isCurrent = false
  }

  /** @param {Result<any>} result */
  show(result) {
    this.result = result
    this.isCurrent = true
    this.problem = undefined
    this.#shown = this.#begun
    this.emit('step', undefined)
    this.#renew()
  }

  /** @param {string} [problem] */
  markStale(problem) {
    this.isCurrent = false
    this.problem = problem
    if (problem) this.#parts.warn(`${this.label}: ${problem}`)
    this.emit('step', undefined)
  }

  /** @param {string} problem */
  retry(problem) {
    this.#abandon()
    // A result alone does not shorten the pause: a query that fails after each scan would keep its node busy.
    const now = performance.now()
    this.#pause = now - this.#failedAt > 2 * PAUSE_MS_MAX ? FIRST_PAUSE_MS : Math.min(2 * this.#pause, PAUSE_MS_MAX)
    this.#failedAt = now
    this.#timer = setTimeout(() => this.#restart(), this.#pause * Math.random())
    this.markStale(problem)
  }

  /** @param {Error} [error] */
  end(error = new Refused('the result is closed')) {
    if (this.error) return
    this.error = error
    this.#abandon()
    this.#stops?.forEach((stop) => stop())
    this.emit('step', undefined)
  }

  /**
   * Waits for `promise`, which needs a result. A node is silent while it scans, so that is no reason to leave it.
   *
   * @type {(promise: Promise<void>, options?: CallOptions) => Promise<void>}
   */
  async wait(promise, options) {
    const isQuiet = () => Boolean(!this.#stops || this.problem || this.attempt?.isAccepted)
    const { link } = this.#parts
    try {
      await link.wait(promise, options, () => this.isLoading, isQuiet)
    } catch (error) {
      if (!(error instanceof Unavailable && link.session && isQuiet())) throw error
      throw new Unavailable(`${this.label}: ${this.problem ?? this.delay}`)
    }
  }
}
