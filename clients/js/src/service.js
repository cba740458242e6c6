// A worker: runs the handler for the messages of its intake, and answers them.
//
// An ordered group takes back only the message whose failure is reported. The later ones of its key stay with the worker, which
// cannot wait for the failed one: from its third delivery on, the node sends it only to a worker that has no others. So the worker
// starts no more handlers, lets the running ones finish, and reconnects. The group then delivers all of them again, in order.

import { within } from './deadline.js'
import { check, HandlerFailed, Refused } from './errors.js'
import { Intake } from './intake.js'
import { takeOptions } from './options.js'
import { annotation, ATTEMPT, draftOf, KEY, PROBLEM, servedOf } from './records.js'
import { Emitter } from './signals.js'
import { checkTopic, matches, REPLIES } from './topics.js'

/** @import { IPublishPacket } from 'mqtt' */
/** @import { Handler, ServeOptions } from '../index.js' */
/** @import { Connection } from './connection.js' */
/** @import { Host } from './intake.js' */
/** @import { Draft } from './records.js' */

/** @typedef {{ packet: IPublishPacket, connection?: Connection, expiresAt: number, retries: number }} Job */
/**
 * @typedef {object} Parts
 * @property {Host} host
 * @property {(draft: Draft) => Promise<unknown>} publish
 * @property {(error: unknown) => void} report
 */

/** A node assigns this many messages to a member of a group in any case. */
const UNACKNOWLEDGED_MIN = 128
const CONCURRENCY_MAX = 4096
/** Only messages that await no acknowledgement can exceed it: nothing holds them back. */
const JOBS_MAX = 100_000
/** Ordinary topics for callers that cannot use Response Information. Access rules apply to them. */
const SHARED_REPLIES = 'replies/'
/** For a message that no group takes back. The pauses between the attempts double. */
const ATTEMPTS_MAX = 5
const FIRST_PAUSE_MS = 1000
const HANDED_BACK = 'a handler has failed in a group with a key: reconnecting to keep the order'

/** @param {unknown} error anything that a handler throws */
function problemOf(error) {
  try {
    const { name = 'Error', message = error } = Object(error)
    return { title: String(name), detail: String(message) }
  } catch {
    return { title: 'Error', detail: 'the thrown value cannot be converted to a string' }
  }
}

/** @type {(topic?: string) => boolean} on any other Response Topic, a caller could publish with the rights of this worker */
const isAnswerable = (topic) => [REPLIES, SHARED_REPLIES].some((start) => topic?.startsWith(start))

/** @typedef {{ step: void }} ServiceEvents */

/** @extends {Emitter<ServiceEvents>} */
export class Service extends Emitter {
  /** @type {Error | undefined} present once it takes no more messages */
  error
  #parts
  #intake
  #filter
  #handler
  #concurrency
  #isInGroup
  /** Whether the cluster sends the messages of a lost connection again. */
  #isRedelivered
  /** @type {Map<string, Job[]>} by key, or else by topic; the first job is running or pauses, or its line is `#due` */
  #lines = new Map()
  /** @type {string[]} */
  #due = []
  /** @type {Set<ReturnType<typeof setTimeout>>} */
  #pauses = new Set()
  /** @type {Connection | undefined} an open one that has reported a failure to an ordered group */
  #leaving
  /** Numbers of jobs: in the lines, in a handler, and begun but not acknowledged. */
  #waiting = 0
  #running = 0
  #unfinished = 0
  /** @type {Promise<void> | undefined} */
  #closed
  #hasFailed = false

  /**
   * @param {string} filter
   * @param {Handler<any>} handler
   * @param {ServeOptions} options
   * @param {Parts} parts
   */
  constructor(filter, handler, options, parts) {
    super()
    options = takeOptions(options, ['group', 'concurrency', 'session'])
    checkTopic(filter, true)
    const { group, session, concurrency = 8 } = options
    check(typeof handler === 'function', 'the handler must be a function')
    check(
      group === undefined || (typeof group === 'string' && /^[^/+#\p{Cc}]+$/u.test(group)),
      'group must be a name without /, + and #',
    )
    check(session === undefined || (session && typeof session === 'string'), 'session must be a client identifier')
    check(
      session === undefined || session !== parts.host.options.mqtt?.clientId,
      `session ${session} would displace the connection of the database: use another identifier, and add it to the user's client_ids`,
    )
    check(
      Number.isInteger(concurrency) && concurrency > 0 && concurrency <= CONCURRENCY_MAX,
      `concurrency must be 1 to ${CONCURRENCY_MAX}`,
    )
    this.#parts = parts
    this.#filter = filter
    this.#handler = handler
    this.#concurrency = concurrency
    this.#isInGroup = Boolean(group)
    this.#isRedelivered = Boolean(group || session)
    const receiveMaximum = Math.max(UNACKNOWLEDGED_MIN, 2 * concurrency)
    const intake = (this.#intake = new Intake(filter, { group, session, receiveMaximum }, parts.host))
    const follow = () => {
      if (intake.error) return this.#fail(intake.error)
      if (this.#leaving?.isEnded) this.#leaving = undefined
      this.#advance()
      this.emit('step', undefined)
    }
    intake.on('message', (packet) => this.#receive(packet))
    intake.on('step', follow)
    queueMicrotask(follow)
  }

  get ready() {
    const intake = this.#intake
    return intake.link.wait(this.until('step', () => intake.isSubscribed || this.error)).then(() => {
      if (this.error) throw this.error
    })
  }

  async wait() {
    await this.until('step', () => this.error)
    await this.close()
    if (this.#hasFailed) throw this.error
  }

  /** @param {Error} error */
  #fail(error) {
    if (this.error) return
    this.#hasFailed = true
    this.#parts.report((this.error = error))
    this.close()
  }

  /** @param {IPublishPacket} packet */
  #receive(packet) {
    const [key, { connection }] = [annotation(packet, KEY) ?? packet.topic, this.#intake.link]
    const problem = this.#problemWith(packet)
    if (problem) {
      this.#parts.report(new Refused(`${this.#filter}: ${problem}`))
      return connection?.acknowledge(packet)
    }
    const line = this.#lines.get(key) ?? []
    if (!line.length) this.#due.push(key)
    line.push({
      packet,
      connection,
      expiresAt: performance.now() + (packet.properties?.messageExpiryInterval ?? Infinity) * 1000,
      retries: 0,
    })
    this.#lines.set(key, line)
    this.#waiting++
    this.#advance()
  }

  /** @param {IPublishPacket} packet */
  #problemWith({ topic, payload, qos }) {
    if (topic.startsWith('$SYS/gap/')) return `the cluster has dropped waiting messages of the revisions ${payload}`
    if (!matches(this.#filter, topic)) return `a message of ${topic} is discarded: give each filter its own session`
    if (!qos && this.#waiting >= JOBS_MAX) return `too many messages wait, so one of ${topic} is discarded`
  }

  #advance() {
    while (this.#due.length && this.#running < this.#concurrency && !this.error && !this.#leaving) {
      this.#work(String(this.#due.shift()))
    }
  }

  /** @param {string} key */
  async #work(key) {
    const line = this.#lines.get(key) ?? []
    const [job] = line
    const { packet, connection, expiresAt } = job
    const isOutdated = (connection?.isEnded && packet.qos && this.#isRedelivered) || expiresAt < performance.now()
    this.#running++
    this.#unfinished++
    const outcome = await (isOutdated ? undefined : this.#handle(job))
    const repeater = outcome && 'error' in outcome ? this.#repeaterOf(job) : undefined
    const failure = repeater === 'group' ? Object.values(problemOf(outcome?.error)).join(': ') : undefined
    const isOrdered = annotation(packet, KEY) !== undefined
    if (failure && isOrdered && !connection?.isEnded) this.#leaving = connection
    const answered = outcome && this.#answer(packet, outcome).catch(this.#parts.report)
    const acknowledged = Promise.resolve(answered).then(() => repeater === 'worker' || connection?.acknowledge(packet, failure))
    // If the next message of a key were acknowledged first, a crash would repeat only this older one.
    // And the error of the last attempt is reported before the end of the service.
    if (isOrdered || repeater === 'worker') await acknowledged
    this.#running--
    if (repeater === 'worker') this.#retry(key, job, outcome?.error)
    else {
      this.#waiting--
      line.shift()
      if (line.length) this.#due.push(key)
      else this.#lines.delete(key)
    }
    this.#advance()
    await acknowledged
    this.#unfinished--
    if (!this.#unfinished && !this.error) this.#leaving?.handBack(HANDED_BACK)
    this.emit('step', undefined)
  }

  /** @type {(job: Job) => 'group' | 'worker' | undefined} the side that is responsible for a message whose handler has failed */
  #repeaterOf({ packet, retries }) {
    if (isAnswerable(packet.properties?.responseTopic)) return undefined
    if (!this.#isInGroup) return 'worker'
    if (packet.qos && annotation(packet, ATTEMPT)) return 'group'
    // No node keeps a message of QoS 0, so to stop would save nothing, and take one worker after another out of the group.
    return packet.qos || retries + 1 < ATTEMPTS_MAX ? 'worker' : undefined
  }

  /** @type {(key: string, job: Job, error: unknown) => void} the job stays first in its line, and leaves its handler's place to other lines */
  #retry(key, job, error) {
    if (this.error) return
    if (job.retries + 1 >= ATTEMPTS_MAX) {
      const subject = `the service has stopped after ${ATTEMPTS_MAX} attempts at ${job.packet.topic}`
      return this.#fail(Object.assign(new HandlerFailed(subject, problemOf(error)), { cause: error }))
    }
    const resume = () => {
      this.#pauses.delete(timer)
      this.#due.push(key)
      this.#advance()
    }
    const timer = setTimeout(resume, FIRST_PAUSE_MS * 2 ** job.retries++)
    this.#pauses.add(timer)
  }

  /** @type {(job: Job) => Promise<{ value?: unknown, error?: unknown }>} */
  async #handle({ packet, retries }) {
    try {
      return { value: await this.#handler(servedOf(packet, retries)) }
    } catch (error) {
      return { error }
    }
  }

  /** @type {(packet: IPublishPacket, outcome: { value?: unknown, error?: unknown }) => Promise<void>} */
  async #answer({ properties: { responseTopic, correlationData } = {} }, outcome) {
    if (responseTopic && !isAnswerable(responseTopic)) {
      const advice = `the caller must choose a Response Topic below its Response Information, or below ${SHARED_REPLIES}`
      throw new Refused(`${responseTopic}: not answered: ${advice}`, { cause: outcome.error })
    }
    /** @type {(topic: string, value: unknown, contentType?: string) => Promise<unknown>} */
    const send = (topic, value, contentType) =>
      this.#parts.publish({
        ...draftOf('event', SHARED_REPLIES, value, { contentType }),
        topic,
        extras: correlationData && { correlationData },
      })
    try {
      if ('error' in outcome) throw outcome.error
      if (responseTopic) await send(responseTopic, outcome.value ?? null)
    } catch (error) {
      if (!responseTopic) throw error
      await send(responseTopic, problemOf(error), PROBLEM)
    }
  }

  close() {
    return (this.#closed ??= this.#close())
  }

  async #close() {
    this.error ??= new Refused('the service is closed')
    this.#pauses.forEach(clearTimeout)
    this.emit('step', undefined)
    const failure = () => new Refused(`${this.#filter}: closed while handlers were running`)
    const finished = this.until('step', () => !this.#unfinished)
    await within(finished, { timeout: this.#intake.link.timeout, failure }).catch(this.#parts.report)
    await this.#intake.close()
  }
}
