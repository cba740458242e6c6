// The connection to one node after another.

import mqtt from 'mqtt'

import { check, NotAllowed, Refused, Unavailable } from './errors.js'
import { Emitter } from './signals.js'

/** @import { IPublishPacket, MqttClient } from 'mqtt' */
/** @import { CallOptions, ConnectOptions, DatabaseState } from '../index.js' */

/** @typedef {{ code: number, reason: string, annotations: Record<string, string>, packetMax: number }} Answer */
/**
 * @typedef {object} Session
 * @property {string} cluster
 * @property {string} prefix of control properties; empty at a node of 0.2
 * @property {number} window the writes that may be in flight
 * @property {boolean} hasSequences
 * @property {number} packetMax bytes
 * @property {() => number} now the cluster's clock, ms
 * @property {number} lag the most by which `now` is behind, ms
 */

const FIRST_PAUSE_MS = 200
const PAUSE_MS_MAX = 30_000
/** A node without a quorum holds a CONNECT for 5 s. */
const CONNECT_TIMEOUT_MS = 6000
/** A shorter silence is no reason to leave a node. */
const SILENCE_MS_MIN = 1000
/** Writes of this size can explain a silence. */
const UPLOAD_BYTES = 65_536
const KEEP_ALIVE_S = 20
/** Reason codes: of brokers without MQTT 5, of refused logins, and of nodes that drain. */
const OLD_BROKER = [0x01, 0x84]
const LOGIN_REFUSED = [0x83, 0x85, 0x86, 0x87, 0x8c, 0x90]
const REDIRECTED = [0x9c, 0x9d]
const FOREIGN = 'this broker is not Banyan 0.2 or later: check the address'

export const randomName = () => crypto.getRandomValues(new Uint32Array(4)).join('-')

/** @type {(address: string, options: ConnectOptions) => URL} */
function urlOf(address, { mqtt: further }) {
  const text = /:\/\//.test(address) ? address : `mqtt://${address ?? ''}`
  const schemes = globalThis.process?.versions?.node ? /^(mqtt|ws)s?:..[^/]/ : /^wss?:/
  check(
    schemes.test(text) && URL.canParse(text),
    `${text.replace(/[^/]*@/, '')} is not an address: use ws://HOST:8080/mqtt, in Node.js also mqtt://HOST:1883`,
  )
  const url = new URL(text)
  // A store belongs to `username`.
  check(!url.username && !further?.username, 'use the options username and password')
  check(!(further?.ca || further?.cert) || /^(mqtt|ws)s/.test(text), 'TLS needs mqtts:// or wss://')
  if (url.pathname === '/') url.pathname = '/mqtt'
  return url
}

/** @type {(packet: any) => Answer} */
function answerOf({ reasonCode, granted, properties = {} }) {
  const code = granted?.[0] ?? reasonCode ?? 0
  const { reasonString = `reason code ${code}`, userProperties = {}, maximumPacketSize = Infinity } = properties
  return { code, reason: reasonString, annotations: userProperties, packetMax: maximumPacketSize }
}

/** @extends {Emitter<{ state: DatabaseState, message: IPublishPacket }>} */
export class Link extends Emitter {
  /** @type {DatabaseState} */
  state = 'connecting'
  /** @type {Session | undefined} present while it is online */
  session
  /** @type {Error | undefined} present once it is refused or closed */
  error
  #options
  #clientId = `live-${randomName()}`
  /** @type {MqttClient | undefined} */
  #client
  /** @type {Map<number, (answer: Answer) => void>} by packet identifier */
  #awaited = new Map()
  /** @type {Map<string, string>} the last failure of each address */
  #problems = new Map()
  /** The size of the writes in flight, bytes. */
  uploading = 0
  /** Counts received chunks and attempts to connect. */
  #activity = 0
  /**
   * Ends the present connection or pause.
   *
   * @type {(problem: string) => void}
   */
  interrupt = () => {}

  /**
   * @param {string[]} addresses
   * @param {ConnectOptions} options
   */
  constructor(addresses, options) {
    super()
    this.#options = options
    this.#run((addresses.length ? addresses : ['']).map((address) => urlOf(address, options)))
  }

  /** @param {URL[]} urls */
  async #run(urls) {
    const wake = () => this.#client || this.interrupt('')
    globalThis.addEventListener?.('online', wake)
    let [pause, refusals] = [FIRST_PAUSE_MS, 0]
    for (let turn = Math.floor(Math.random() * urls.length); !this.error; turn++) {
      const url = urls[turn % urls.length]
      const { code, reason } = await this.#attempt(url).catch((error) => ({ code: 0, reason: String(error) }))
      this.#problems.set(url.host, OLD_BROKER.includes(code) ? FOREIGN : reason)
      if (this.state === 'online') [pause, refusals] = [FIRST_PAUSE_MS, 0]
      else if (LOGIN_REFUSED.includes(code) && (refusals++ || typeof this.#options.password !== 'function')) {
        this.#end('refused', new NotAllowed(`${url.host}: ${reason}: check username and password`))
      }
      if (urls.every(({ host }) => this.#problems.get(host) === FOREIGN)) this.#end('refused', new Refused(this.problem))
      if (!this.error && this.state !== 'offline') this.emit('state', (this.state = 'offline'))
      // A listener may have closed it.
      if (this.error) break
      await new Promise((resolve) => {
        const timer = setTimeout(resolve, REDIRECTED.includes(code) ? 0 : Math.random() * pause)
        this.interrupt = () => resolve(clearTimeout(timer))
      })
      pause = Math.min(2 * pause, PAUSE_MS_MAX)
    }
    globalThis.removeEventListener?.('online', wake)
  }

  /**
   * Resolves when the connection has ended, with the cause.
   *
   * @type {(url: URL) => Promise<{ code: number, reason: string }>}
   */
  async #attempt(url) {
    this.#activity++
    const { password: given, username = given && '', mqtt: further } = this.#options
    const password = await new Promise((resolve, reject) => {
      const asked = Promise.resolve(typeof given === 'function' ? given() : given)
      const timer = setTimeout(reject, CONNECT_TIMEOUT_MS, 'timeout of password()')
      asked.then(resolve, reject).then(() => clearTimeout(timer))
    })
    check(typeof (password ?? '') === 'string', 'password must be a string')
    if (this.error) throw this.error
    const start = performance.now()
    const client = (this.#client = mqtt.connect(url.href, {
      clientId: this.#clientId,
      connectTimeout: CONNECT_TIMEOUT_MS,
      keepalive: KEEP_ALIVE_S,
      ...(username !== undefined && { username, password }),
      ...further,
      protocolVersion: 5,
      clean: true,
      reconnectPeriod: 0,
      resubscribe: false,
      properties: { userProperties: { annotate: 'on', 'banyan-annotate': 'on' } },
    }))
    return new Promise((resolve) => {
      /** @type {(reason: string, code?: number) => void} */
      const end = (reason, code = 0) => {
        if (this.#client !== client) return
        this.#client = this.session = undefined
        this.#awaited.clear()
        client.end(true)
        resolve({ code, reason })
      }
      this.interrupt = end
      const stream = Object(client.stream)
      stream.on('data', () => {
        this.#activity++
        // Over TCP, the acknowledgements of one chunk leave together, and at once.
        if (!stream.setNoDelay?.()) return
        stream.cork()
        setImmediate(() => stream.uncork())
      })
      client.on('error', (error) => end(error.message || String(Object(error).code)))
      client.on('close', () => end(this.session ? 'connection lost' : 'closed without an answer (wrong port, or no quorum)'))
      // The callbacks of MQTT.js omit the PUBACK, and report a SUBACK only after the messages that follow it.
      client.on('packetreceive', (packet) => {
        if (this.#client !== client) return
        if (packet.cmd === 'publish') return this.emit('message', packet)
        const [answer, id] = [answerOf(packet), packet.messageId ?? 0]
        if (packet.cmd === 'disconnect' || (packet.cmd === 'connack' && answer.code)) end(answer.reason, answer.code)
        this.#awaited.get(id)?.(answer)
        this.#awaited.delete(id)
      })
      client.on('connect', (packet) => {
        const { annotations, packetMax } = answerOf(packet)
        const { cluster, time, 'sequence-window': window } = annotations
        if (!cluster || !time) end(FOREIGN)
        if (this.#client !== client) return
        const [wall, steady] = [Date.now(), performance.now()]
        this.session = {
          cluster,
          packetMax,
          prefix: window ? 'banyan-' : '',
          hasSequences: +window > 0,
          window: Math.min(+window || 32, packet.properties?.receiveMaximum ?? Infinity),
          // The wall clock can be set back, and the steady one stops while a device sleeps.
          now: () => +time * 1000 + Math.max(Date.now() - wall, performance.now() - steady),
          lag: Math.min(steady - start, 2000),
        }
        this.#problems.clear()
        this.emit('state', (this.state = 'online'))
      })
    })
  }

  get problem() {
    return [...this.#problems].map((parts) => parts.join(': ')).join('; ') || 'timeout'
  }

  /**
   * Sends one packet, if it is online. `answered` is not called if the connection ends first.
   *
   * @type {(send: (client: MqttClient) => void, answered?: (answer: Answer) => void) => void}
   */
  request(send, answered) {
    const client = this.session && this.#client
    if (client) send(client)
    if (client && answered) this.#awaited.set(client.getLastMessageId(), answered)
  }

  /**
   * Waits for `promise`. After a silent third of the timeout it tries another node. The timeout does not end while the link
   * is online and `isInLine`: a large load, or a write behind many others, is no failure.
   *
   * @type {<T>(promise: Promise<T>, options?: CallOptions, isInLine?: () => boolean) => Promise<T>}
   */
  wait(promise, { timeout = this.#options.timeout ?? 10_000, signal } = {}, isInLine = () => true) {
    return new Promise((resolve, reject) => {
      let [thirds, activity] = [0, this.#activity]
      /** @param {unknown} [error] */
      const finish = (error) => {
        clearInterval(timer)
        signal?.removeEventListener('abort', abort)
        reject(error)
      }
      const abort = () => finish(signal?.reason)
      const tick = () => {
        const isSilent = activity === this.#activity && this.uploading < UPLOAD_BYTES
        if (isSilent && (this.session || !this.#client) && timeout / 3 >= SILENCE_MS_MIN) this.interrupt('timeout')
        if (++thirds > 2 && !(this.session && activity !== this.#activity && isInLine())) {
          finish(new Unavailable(`no node has answered: ${this.problem}: check the addresses and the cluster`))
        }
        activity = this.#activity
      }
      const timer = setInterval(tick, Math.min(timeout / 3, 2 ** 31 - 1))
      signal?.addEventListener('abort', abort)
      if (signal?.aborted) abort()
      promise.then(resolve).then(finish, finish)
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
    const client = this.session && this.#client
    this.#end('closed', new Refused('the database is closed'))
    // With a DISCONNECT, so that the node publishes no will.
    if (client) await this.wait(client.endAsync(), { timeout: 1000 }).catch(() => {})
    this.interrupt('')
  }
}
