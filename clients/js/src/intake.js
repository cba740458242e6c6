// The subscription of a service. It has a connection of its own, so that its unacknowledged messages hold up no copy.
//
// A device may be limited to the client identifier that its program has chosen, or have its rights only under that one. If the node
// refuses the service's own connection or subscription, the service therefore shares the connection of the database.

import { nextIdentifier } from './copy.js'
import { IMPLEMENTATION_SPECIFIC, NotAllowed, refusalOf, Refused } from './errors.js'
import { Link, LOGIN_REFUSED, unnamedClientId } from './link.js'
import { Emitter } from './signals.js'
import { matches } from './topics.js'

/** @import { IPublishPacket } from 'mqtt' */
/** @import { ConnectOptions, Disconnect } from '../index.js' */
/** @import { Connection } from './connection.js' */
/** @import { Copy } from './copy.js' */

/**
 * The database, as its services see it.
 *
 * @typedef {object} Host
 * @property {string[]} urls
 * @property {ConnectOptions} options
 * @property {Link} link
 * @property {(filter: string) => [Copy, () => void]} acquire
 * @property {(cause: Disconnect) => void} disconnected
 * @property {Set<string>} groups the shared subscriptions on `link`
 * @property {boolean} [hasOneConnection] whether the node has refused a further one
 */

/** The node shortens it to `session_expiry_max_s`. */
const FOR_EVER_S = 2 ** 32 - 1
const BAD_PASSWORD = 0x86
const JOINED = 'a service shares this connection: reconnecting as a worker'
const LEFT = 'a service has left its group: reconnecting to return its messages'

/** @typedef {{ message: IPublishPacket, step: void }} IntakeEvents `step` follows every change of its fields, and of the link's state */

/** @extends {Emitter<IntakeEvents>} */
export class Intake extends Emitter {
  isSubscribed = false
  /** @type {Error | undefined} present once it is refused */
  error
  link
  #host
  #filter
  #subscription
  #mayShare
  /** @type {Connection | undefined} of the database. A login service has refused the password since, so the nodes no longer cache its login. */
  #uncached
  /** @type {(() => unknown)[]} */
  #stops = []

  /**
   * @param {string} filter
   * @param {{ group?: string, session?: string, receiveMaximum: number }} options
   * @param {Host} host
   */
  constructor(filter, { group, session, receiveMaximum }, host) {
    super()
    this.#host = host
    this.#filter = filter
    this.#subscription = group ? `$share/${group}/${filter}` : filter
    // The connection of the database has no persistent session: it would also keep the subscriptions of copies.
    this.#mayShare = Boolean(host.options.mqtt?.clientId) && !session
    this.link = host.link
    // This spares `#share` its reconnect, if the database has not connected yet.
    if (this.#mayShare) host.link.worker ??= {}
    if (this.#mayShare && host.hasOneConnection) {
      this.#share()
      return
    }
    const mqtt = { ...host.options.mqtt, will: undefined, clientId: session ?? unnamedClientId('serve') }
    const worker = { receiveMaximum, sessionExpiryInterval: session ? FOR_EVER_S : 0 }
    const link = (this.link = new Link(host.urls, { ...host.options, mqtt }, worker))
    this.#stops = [
      link.on('message', (packet) => this.emit('message', packet)),
      link.on('disconnect', (cause) => {
        if (cause.code === BAD_PASSWORD) this.#uncached = host.link.connection
        if (!this.#mayShare || !LOGIN_REFUSED.includes(cause.code)) host.disconnected(cause)
      }),
      link.on('state', () => {
        if (link.error instanceof NotAllowed && this.#mayShare) host.hasOneConnection = true
        if (link.error) this.#fail(link.error)
        else this.#subscribe()
      }),
      () => link.close(),
    ]
  }

  #share() {
    const link = (this.link = this.#host.link)
    const subscribe = this.#subscription === this.#filter ? this.#useCopy() : this.#joinGroup()
    const follow = () => {
      if (link.error) return this.#fail(link.error)
      const { session, connection } = link
      if (session && (!connection?.isWorker || connection === this.#uncached)) return connection?.handBack(JOINED)
      subscribe()
    }
    this.#mayShare = false
    this.#stops.push(link.on('state', follow))
    if (!this.error) follow()
  }

  /** A connection has one subscription for each filter, which a copy may need too. Returns the step for a new state of the link. */
  #useCopy() {
    const { link } = this
    const [copy, release] = this.#host.acquire(this.#filter)
    const follow = () => (copy.error ? this.#fail(copy.error) : this.#step(copy.isCurrent && Boolean(link.connection?.isWorker)))
    /** @param {IPublishPacket} packet */
    const receive = (packet) => {
      if (!link.connection?.isWorker || packet.topic[0] === '$' || !matches(this.#filter, packet.topic)) return
      // Without a group, the connection acknowledges a message at once.
      if (!packet.retain || copy.isChange(packet)) this.emit('message', { ...packet, qos: 0 })
    }
    this.#stops = [copy.on('step', follow), link.on('message', receive), release]
    return follow
  }

  /** Returns the step for a new state of the link. */
  #joinGroup() {
    const [{ link, groups }, identifier] = [this.#host, nextIdentifier()]
    if (groups.has(this.#subscription)) {
      this.error = new Refused(`${this.#subscription}: this connection serves it already: raise the concurrency of that service`)
      return () => {}
    }
    groups.add(this.#subscription)
    link.members.set(identifier, (packet) => this.emit('message', packet))
    const leave = () => {
      groups.delete(this.#subscription)
      link.members.delete(identifier)
      if (link.session && !this.error) link.connection?.handBack(LEFT)
    }
    this.#stops = [leave]
    return () => this.#subscribe({ subscriptionIdentifier: identifier })
  }

  /** @param {{ subscriptionIdentifier?: number }} [properties] */
  #subscribe(properties) {
    const { link } = this
    this.#step(false)
    link.request(
      (client) => client.subscribe(this.#subscription, { qos: 1, rap: true, rh: 2, properties }),
      (answer) => {
        // The node has no quorum.
        if (answer.code === IMPLEMENTATION_SPECIFIC) link.interrupt(answer.reason)
        else if (answer.code >= 0x80) this.#fail(refusalOf(this.#subscription, answer))
        else this.#step(true)
      },
    )
  }

  /** @param {boolean} isSubscribed */
  #step(isSubscribed) {
    this.isSubscribed = isSubscribed
    this.emit('step', undefined)
  }

  /** @param {Error} error */
  #fail(error) {
    if (error instanceof NotAllowed && this.#mayShare) {
      this.close()
      this.#share()
    } else this.error ??= error
    this.emit('step', undefined)
  }

  async close() {
    this.#mayShare = false
    await Promise.all(this.#stops.splice(0).map((stop) => stop()))
  }
}
