// The connection to one node after another.

import { Addresses } from './addresses.js'
import { CONNECT_TIMEOUT_MS, Connection, FOREIGN, identifiersOf, SILENT } from './connection.js'
import { within } from './deadline.js'
import { check, NotAllowed, Refused, Unavailable } from './errors.js'
import { SeenTimes } from './seen.js'
import { Emitter } from './signals.js'

/** @import { IPublishPacket } from 'mqtt' */
/** @import { CallOptions, ConnectOptions, DatabaseState, Disconnect } from '../index.js' */
/** @import { Session, Worker } from './connection.js' */

/** Writes of this size can explain a silence. */
const UPLOAD_BYTES = 65_536
/** The most periods of the keep alive for which they can. */
const PATIENCE_MAX = 16
/** Reason codes: of brokers without MQTT 5, of refused logins, and of nodes that drain. */
const OLD_BROKER = [0x01, 0x84]
const IDENTIFIER_REFUSED = 0x85
export const LOGIN_REFUSED = [0x83, IDENTIFIER_REFUSED, 0x86, 0x87, 0x8c, 0x90]
const REDIRECTED = [0x9c, 0x9d]

export const randomName = () => crypto.getRandomValues(new Uint32Array(4)).join('-')

/**
 * An identifier for a connection whose program has chosen none. With this ending, it has no presence.
 * @param {string} kind
 */
export const unnamedClientId = (kind) => `${kind}-${randomName()}-banyan-unnamed`

/** @typedef {{ state: DatabaseState, message: IPublishPacket, disconnect: Disconnect }} LinkEvents */

/** @extends {Emitter<LinkEvents>} */
export class Link extends Emitter {
  /** @type {DatabaseState} */
  state = 'connecting'
  /** @type {Connection | undefined} present from the attempt on */
  connection
  /** @type {Session | undefined} present while it is online */
  session
  /** @type {Session | undefined} its clocks run on while the link is offline */
  lastSession
  seen = new SeenTimes(() => this.lastSession?.now() ?? 0)
  /** @type {Error | undefined} present once it is refused or closed */
  error
  /** @type {Worker | undefined} applies from the next connection on */
  worker
  /** @type {Map<number, (packet: IPublishPacket) => void>} by subscription identifier: receivers that acknowledge messages themselves */
  members = new Map()
  /** The size of the payloads in flight, bytes. */
  #uploading = 0
  #options
  /** Whether it is the link of one service, which acknowledges all messages itself. */
  #isOfService
  #addresses
  #clientId = unnamedClientId('live')
  /** Counts attempts to connect, and the signs of life of ended connections. */
  #activity = 0
  /**
   * Buffers on the way can hide the progress of an upload. So if a connection fell silent during one, the repetition gets more
   * periods of the keep alive. A dead link still fails at the next attempt to connect.
   */
  #patience = 1

  /**
   * @param {string[]} addresses
   * @param {ConnectOptions} options
   * @param {Worker} [worker]
   */
  constructor(addresses, options, worker) {
    super()
    this.#options = options
    this.worker = worker
    this.#isOfService = Boolean(worker)
    this.#addresses = new Addresses(addresses, options)
    this.timeout = options.timeout ?? 10_000
    this.#run()
  }

  async #run() {
    const addresses = this.#addresses
    const wake = () => addresses.wake()
    globalThis.addEventListener?.('online', wake)
    for (let refusals = 0; !this.error;) {
      const url = addresses.next()
      const { code, reason } = await this.#attempt(url).catch((error) => ({ code: 0, reason: String(error) }))
      if (this.error) break
      addresses.failed(url, OLD_BROKER.includes(code) ? FOREIGN : reason)
      this.emit('disconnect', { address: url.host, code, reason })
      if (this.state === 'online') refusals = 0
      else if (LOGIN_REFUSED.includes(code) && (refusals++ || typeof this.#options.password !== 'function')) {
        this.#end('refused', new NotAllowed(`${url.host}: ${reason}: ${this.#adviceFor(code)}`))
      }
      if (addresses.allHave(FOREIGN)) this.#end('refused', new Refused(addresses.problem))
      if (!this.error && this.state !== 'offline') this.emit('state', (this.state = 'offline'))
      // A listener may have closed it.
      if (!this.error && !REDIRECTED.includes(code)) await addresses.pause()
    }
    globalThis.removeEventListener?.('online', wake)
  }

  /** @param {number} code of a refused login */
  #adviceFor(code) {
    if (code !== IDENTIFIER_REFUSED) return 'check username and password'
    const option = this.worker?.sessionExpiryInterval ? 'session' : 'mqtt.clientId'
    return `set ${option} to one of the user's client_ids, in place of ${this.#options.mqtt?.clientId ?? this.#clientId}`
  }

  async #password() {
    const { password: given } = this.#options
    const asked = Promise.resolve(typeof given === 'function' ? given() : given)
    const password = await within(asked, { timeout: CONNECT_TIMEOUT_MS, failure: () => new Error('timeout of password()') })
    check(typeof (password ?? '') === 'string', 'password must be a string')
    return password
  }

  /**
   * Resolves when the connection has ended, with the cause.
   *
   * @type {(url: URL) => Promise<{ code: number, reason: string }>}
   */
  async #attempt(url) {
    this.#activity++
    const { password: given, username = given && '', mqtt: further } = this.#options
    const password = await this.#password()
    if (this.error) throw this.error
    const connection = (this.connection = new Connection(url, {
      options: { clientId: this.#clientId, ...(username !== undefined && { username, password }), ...further },
      newPassword: typeof given === 'function' ? () => this.#password() : undefined,
      worker: this.worker,
      isHeld: (packet) => this.#isOfService || Boolean(this.#memberOf(packet)),
      isUploading: () => this.#isUploading,
      patience: () => this.#patience,
    }))
    connection.on('message', (packet) => {
      const member = this.#memberOf(packet)
      if (member) member(packet)
      else this.emit('message', packet)
    })
    connection.on('open', (session) => {
      this.session = this.lastSession = session
      this.#addresses.succeeded()
      this.emit('state', (this.state = 'online'))
    })
    return new Promise((resolve) =>
      connection.on('end', (cause) => {
        if (cause.reason === SILENT && this.#isUploading) this.#patience = Math.min(4 * this.#patience, PATIENCE_MAX)
        this.#activity += connection.traffic.signs
        this.connection = this.session = undefined
        this.#uploading = 0
        resolve(cause)
      }),
    )
  }

  /** @param {IPublishPacket} packet a group's copy of a message has no other identifier */
  #memberOf(packet) {
    return this.members.size ? this.members.get(identifiersOf(packet)[0]) : undefined
  }

  get #isUploading() {
    return this.#uploading >= UPLOAD_BYTES
  }

  /**
   * Ends the present connection or pause.
   *
   * @param {string} problem
   */
  interrupt(problem) {
    this.connection?.end(problem)
    this.#addresses.wake()
  }

  /**
   * Sends one packet, if it is online. `answered` is not called if the connection ends first.
   *
   * @type {Connection['request']}
   */
  request(send, answered) {
    if (this.session) this.connection?.request(send, answered)
  }

  /**
   * As `request`, for a packet with a payload of `size` bytes.
   *
   * @type {(size: number, ...request: Required<Parameters<Connection['request']>>) => void}
   */
  upload(size, send, answered) {
    if (this.session) this.#uploading += size
    this.request(send, (answer) => {
      const wasUploading = this.#isUploading
      this.#uploading -= size
      if (wasUploading && !this.#isUploading) this.#patience = 1
      answered(answer)
    })
  }

  /**
   * Waits for `promise`. After a silent third of the timeout it tries another node. The timeout does not end while the link
   * is online and `isInLine`: a large load, or a write behind many others, is no failure. It starts again with each part of a
   * large transfer, but only on the first connection: a write must not be repeated later than the cluster remembers it.
   * While `isQuiet`, the node is expected to be silent.
   *
   * @type {<T>(promise: Promise<T>, options?: CallOptions, isInLine?: () => boolean, isQuiet?: () => boolean) => Promise<T>}
   */
  wait(promise, { timeout = this.timeout, signal } = {}, isInLine = () => true, isQuiet = () => false) {
    /** @type {Connection | undefined} */
    let first
    return within(promise, {
      timeout,
      signal,
      activity: () => this.#activity + (this.connection?.traffic.signs ?? 0),
      transfer: () => (first ??= this.session && this.connection)?.traffic.parts ?? 0,
      isInLine: () => this.session && isInLine(),
      onSilence: () => {
        const isExplained = this.#isUploading || this.connection?.traffic.isReceivingUnseen || (this.session && isQuiet())
        // An attempt to connect has its own limit.
        if (!isExplained && (this.session || !this.connection)) this.interrupt('timeout')
      },
      failure: () => new Unavailable(`no node has answered: ${this.#addresses.problem}: check the addresses and the cluster`),
    })
  }

  /** @type {(state: DatabaseState, error: Error) => void} */
  #end(state, error) {
    if (this.state === 'closed') return
    this.error = error
    this.session = undefined
    this.emit('state', (this.state = state))
  }

  async close() {
    const connection = this.session && this.connection
    this.#end('closed', new Refused('the database is closed'))
    if (connection) await this.wait(connection.leave(), { timeout: 1000 }).catch(() => {})
    this.interrupt('')
  }
}
