// One connection to one node.

import mqtt from 'mqtt'

import { TIMER_MS_MAX } from './deadline.js'
import { Emitter } from './signals.js'
import { REPLIES } from './topics.js'
import { Traffic } from './traffic.js'

/** @import { IClientOptions, IPublishPacket, MqttClient } from 'mqtt' */

/** @typedef {{ code: number, reason: string, annotations: Record<string, string>, packetMax: number }} Answer */
/**
 * @typedef {object} Session
 * @property {string} cluster
 * @property {string} replyTopic only this client reads below it
 * @property {number} window the writes that may be in flight
 * @property {number} packetMax bytes
 * @property {() => number} now the cluster's clock by the monotonic one, which may stop while the device sleeps; ms
 * @property {() => number} nowByWall the same by the wall clock, which may be set
 * @property {number} lag the most by which they were behind at the start, ms
 */
/** @typedef {{ receiveMaximum?: number, sessionExpiryInterval?: number }} Worker a connection that gets cursors, and reports failures */
/**
 * @typedef {object} Settings
 * @property {IClientOptions} options
 * @property {() => Promise<string | undefined>} [newPassword]
 * @property {Worker} [worker]
 * @property {(packet: IPublishPacket) => boolean} isHeld whether a worker's message awaits a call of `acknowledge`
 * @property {() => boolean} isUploading
 * @property {() => number} patience the silence that ends the connection while it is uploading, in periods of the keep alive
 */

/** A node without a quorum holds a CONNECT for 5 s. */
export const CONNECT_TIMEOUT_MS = 6000
export const FOREIGN = 'this broker is not Banyan 0.7 or later: check the address'
/** The reason of MQTT.js. */
export const SILENT = 'Keepalive timeout'
/** The options of MQTT.js that the library needs for itself. */
export const FIXED = /** @type {const} */ ({ protocolVersion: 5, clean: true, reconnectPeriod: 0, resubscribe: false })
const KEEP_ALIVE_S = 20
/** A token of the cluster, or a JWT. */
const TOKEN = /^(bnyn_|eyJ[\w-]+\.[\w-]+\.[\w-]+$)/
const RENEWAL_MS_MIN = 100
const REAUTHENTICATE = 0x19
const UNSPECIFIED_ERROR = 0x80
/** A node keeps this much of the reason of a failure. */
const REASON_BYTES_MAX = 512
/** With an error, MQTT.js sends no PUBACK. */
const UNACKNOWLEDGED = new Error()

/** @type {(packet: any) => Answer} */
function answerOf({ reasonCode, granted, properties = {} }) {
  const code = granted?.[0] ?? reasonCode ?? 0
  const standard = Object(mqtt.ReasonCodes)[code] || `reason code ${code}`
  const { reasonString = standard, userProperties = {}, maximumPacketSize = Infinity } = properties
  return { code, reason: reasonString, annotations: userProperties, packetMax: maximumPacketSize }
}

/** @type {(packet: IPublishPacket) => number[]} the subscriptions that have brought it */
export function identifiersOf({ properties }) {
  const identifiers = properties?.subscriptionIdentifier ?? []
  return Array.isArray(identifiers) ? identifiers : [identifiers]
}

/** @param {string} text becomes a valid string of MQTT [MQTT-1.5.4] */
function reasonOf(text) {
  const bytes = new TextEncoder().encode(text.slice(0, REASON_BYTES_MAX).replace(/[\p{Cc}\p{NChar}]/gu, ' '))
  // `stream` omits a character that is cut.
  return new TextDecoder().decode(bytes.subarray(0, REASON_BYTES_MAX), { stream: true })
}

/** @type {(token: any) => IClientOptions['properties']} */
const methodOf = (token) => ({ authenticationMethod: 'token', authenticationData: token })

/** @typedef {{ open: Session, message: IPublishPacket, end: { code: number, reason: string } }} ConnectionEvents */

/** @extends {Emitter<ConnectionEvents>} */
export class Connection extends Emitter {
  isEnded = false
  /** @type {Session | undefined} */
  #session
  #client
  #start = performance.now()
  /** @type {Map<number, (answer: Answer) => void>} by packet identifier */
  #awaited = new Map()
  #newPassword
  #token
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #renewal
  /** @type {{ reason: string, timer: ReturnType<typeof setTimeout> } | undefined} present once `handBack` has sent its DISCONNECT */
  #handedBack

  /**
   * @param {URL} url
   * @param {Settings} settings
   */
  constructor(url, { options, newPassword, worker, isHeld, isUploading, patience }) {
    super()
    const renews = newPassword && TOKEN.test(String(options.password))
    this.isWorker = Boolean(worker)
    this.traffic = new Traffic(isUploading)
    this.#newPassword = newPassword
    this.#token = options.password
    const client = (this.#client = mqtt.connect(url.href, {
      connectTimeout: CONNECT_TIMEOUT_MS,
      keepalive: KEEP_ALIVE_S,
      ...options,
      ...FIXED,
      wsOptions: this.traffic.wsOptions(options.wsOptions),
      ...(renews && { password: undefined }),
      clean: !worker?.sessionExpiryInterval,
      properties: {
        userProperties: {
          'banyan-annotate': 'on',
          'banyan-own-properties': 'on',
          ...(worker && { 'banyan-cursors': 'on', 'banyan-failures': 'on' }),
        },
        requestResponseInformation: true,
        ...worker,
        ...(renews && methodOf(this.#token)),
      },
    }))
    if (worker) client.handleMessage = (packet, done) => done(isHeld(packet) ? UNACKNOWLEDGED : undefined)
    this.traffic.watch(client)
    // MQTT.js calls this after 1.5 periods without an acknowledgement, and then after each half. The node needs the PINGREQ.
    client.onKeepaliveTimeout = () =>
      this.traffic.silence < (isUploading() ? patience() : 1) * client.keepalive * 1000 ? client.sendPing() : this.end(SILENT)
    // An answer postpones the next PINGREQ by a period. After a late one, that would exceed the limit of the node.
    let sentAt = 0
    client.on('packetsend', () => (sentAt = performance.now()))
    client.on('packetreceive', ({ cmd }) => {
      const isLate = client.keepalive && performance.now() - sentAt > (client.keepalive * 1000) / 4
      if (isLate && /ack|pingresp|auth/.test(cmd) && this.#session) this.#send({ cmd: 'pingreq' })
    })
    const stream = Object(client.stream)
    stream.on('data', () => {
      // Over TCP, the acknowledgements of one chunk leave together, and at once.
      if (!stream.setNoDelay?.()) return
      stream.cork()
      setImmediate(() => stream.uncork())
    })
    client.on('error', (error) => this.end(error.message || String(Object(error).code)))
    client.on('close', () => this.end(this.#session ? 'connection lost' : 'closed without an answer (wrong port, or no quorum)'))
    // The callbacks of MQTT.js omit the PUBACK, and report a SUBACK only after the messages that follow it.
    client.on('packetreceive', (packet) => this.isEnded || this.#receive(packet))
    client.on('connect', (packet) => this.isEnded || this.#open(packet))
  }

  /** @param {import('mqtt').Packet} packet */
  #receive(packet) {
    if (packet.cmd === 'publish') return void this.emit('message', packet)
    const [answer, id] = [answerOf(packet), packet.messageId ?? 0]
    if (packet.cmd === 'disconnect' || (packet.cmd === 'connack' && answer.code)) return this.end(answer.reason, answer.code)
    if (packet.cmd === 'auth') this.#planRenewal(answer.annotations)
    this.#awaited.get(id)?.(answer)
    this.#awaited.delete(id)
  }

  /** @param {import('mqtt').IConnackPacket} packet */
  #open(packet) {
    const { annotations, packetMax } = answerOf(packet)
    const { cluster, time, 'sequence-window': window } = annotations
    const replyTopic = packet.properties?.responseInformation
    if (!cluster || !time || !window || !replyTopic?.startsWith(REPLIES)) return this.end(FOREIGN)
    const [wall, steady] = [Date.now(), performance.now()]
    this.#session = {
      cluster,
      replyTopic,
      packetMax,
      window: Math.min(+window, packet.properties?.receiveMaximum ?? Infinity),
      now: () => +time * 1000 + (performance.now() - steady),
      nowByWall: () => +time * 1000 + (Date.now() - wall),
      lag: Math.min(steady - this.#start, 2000),
    }
    this.#planRenewal(annotations)
    this.emit('open', this.#session)
  }

  /**
   * Requests a new token whenever half of the remaining time has passed: the program's function may fail, or have a cache.
   *
   * @param {Answer['annotations']} annotations
   */
  #planRenewal(annotations) {
    const half = (Number(annotations['banyan-expires']) * 1000 - Number(this.#session?.now())) / 2
    const renew = async () => {
      const token = await this.#newPassword?.().catch(() => {})
      if (!token || token === this.#token) return this.#planRenewal(annotations)
      this.#token = token
      this.#send({ cmd: 'auth', reasonCode: REAUTHENTICATE, properties: methodOf(token) })
    }
    if (half >= RENEWAL_MS_MIN && !this.isEnded) this.#renewal = setTimeout(renew, Math.min(half, TIMER_MS_MAX))
  }

  /** @param {object} packet one for which MQTT.js has no public call */
  #send(packet) {
    if (!this.isEnded && !this.#handedBack) this.#client['_sendPacket'](packet, undefined, undefined, true)
  }

  /** @type {(packet: IPublishPacket, failure?: string) => void} with `failure`, it reports a failed delivery */
  acknowledge({ qos, messageId }, failure) {
    const verdict = failure && { reasonCode: UNSPECIFIED_ERROR, properties: { reasonString: reasonOf(failure) } }
    if (qos) this.#send({ cmd: 'puback', messageId, reasonCode: 0, ...verdict })
  }

  /**
   * Ends the connection with a DISCONNECT, so that groups take its messages back without counting a failure. The node closes
   * the socket: a reset from this side could discard the last packets.
   *
   * @param {string} reason
   */
  handBack(reason) {
    if (this.isEnded || this.#handedBack) return
    this.#send({ cmd: 'disconnect', reasonCode: 0 })
    this.#handedBack = { reason, timer: setTimeout(() => this.end(reason), CONNECT_TIMEOUT_MS) }
  }

  /** @type {(send: (client: MqttClient) => void, answered?: (answer: Answer) => void) => void} */
  request(send, answered) {
    send(this.#client)
    if (answered) this.#awaited.set(this.#client.getLastMessageId(), answered)
  }

  /** With a DISCONNECT, so that the node publishes no will. */
  leave() {
    return this.#handedBack ? this.until('end', () => this.isEnded) : this.#client.endAsync()
  }

  /** @type {(reason: string, code?: number) => void} */
  end(reason, code = 0) {
    if (this.isEnded) return
    this.isEnded = true
    clearTimeout(this.#renewal)
    clearTimeout(this.#handedBack?.timer)
    this.#client.end(true)
    this.traffic.stop()
    this.emit('end', { code, reason: (!code && this.#handedBack?.reason) || reason })
  }
}
