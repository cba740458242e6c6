// A TCP proxy as load balancer and as bad link. Its byte counts leave out the headers of TCP and IP.

import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { setTimeout } from 'node:timers/promises'

import { freePort } from '../../support/sandbox.mjs'

/** @import { Socket } from 'node:net' */
/** @typedef {{roundTripMs: number, bitsPerSecond: number, loss: number}} Quality */

const SEGMENT_BYTES = 1448
const RETRANSMISSION_MIN_MS = 200

/** One direction of the link; all connections share its bandwidth. */
class Wire {
  bytes = 0
  #busyUntil = 0

  /** @param {Quality} [quality] */
  constructor(quality) {
    this.quality = quality
  }

  /**
   * The time at which a segment arrives. A lost one stalls its connection until it is retransmitted.
   *
   * @param {number} length
   */
  #arrival(length) {
    if (!this.quality) return 0
    const { roundTripMs, bitsPerSecond, loss } = this.quality
    this.#busyUntil = Math.max(this.#busyUntil, Date.now()) + (length * 8000) / bitsPerSecond
    return this.#busyUntil + roundTripMs / 2 + (Math.random() < loss ? roundTripMs + RETRANSMISSION_MIN_MS : 0)
  }

  /** @type {(from: Socket, to: Socket) => void} */
  forward(from, to) {
    let delivered = Promise.resolve()
    from.on('close', () => delivered.then(() => to.destroySoon()))
    from.on('data', async (/** @type {Buffer} */ chunk) => {
      from.pause()
      for (let offset = 0; offset < chunk.length && to.writable; offset += SEGMENT_BYTES) {
        const segment = new Uint8Array(chunk.subarray(offset, offset + SEGMENT_BYTES))
        const arrival = this.#arrival(segment.length)
        this.bytes += segment.length
        delivered = delivered.then(() => reach(arrival)).then(() => void to.write(segment))
      }
      await reach(this.#busyUntil)
      from.resume()
    })
  }
}

/** @param {number} time */
async function reach(time) {
  if (time > Date.now()) await setTimeout(time - Date.now())
}

export class Link {
  /**
   * Method and target of each HTTP request so far.
   *
   * @type {string[]}
   */
  requests = []
  /** @type {Set<Socket>} */
  #sockets = new Set()
  /** @type {'up' | 'cut' | 'muted'} */
  #state = 'up'

  /**
   * @param {number} port
   * @param {number[]} targets ports, of which the first that accepts a connection gets it
   * @param {Quality} [quality]
   */
  constructor(port, targets, quality) {
    this.port = port
    this.targets = targets
    this.home = `http://127.0.0.1:${port}/couch/home`
    this.out = new Wire(quality)
    this.back = new Wire(quality)
  }

  /** @type {(targets: number[], quality?: Quality) => Promise<Link>} */
  static async open(targets, quality) {
    const link = new Link(await freePort(), targets, quality)
    await once(createServer((client) => link.#accept(client)).listen(link.port, '127.0.0.1'), 'listening')
    return link
  }

  /** Closes all connections, also new ones. */
  cut() {
    this.#state = 'cut'
    for (const socket of this.#sockets) socket.destroy()
  }

  /** Discards all bytes without notice. These connections never recover, as after the restart of a NAT router. */
  mute() {
    this.#state = 'muted'
    for (const socket of this.#sockets) socket.removeAllListeners('data').removeAllListeners('close')
  }

  heal() {
    this.#state = 'up'
  }

  /** @param {Socket} socket */
  #track(socket) {
    this.#sockets.add(socket.setNoDelay())
    return socket.on('error', () => socket.destroy()).on('close', () => this.#sockets.delete(socket))
  }

  /** @param {Socket} client */
  async #accept(client) {
    this.#track(client)
    const handshakeMs = this.out.quality?.roundTripMs ?? 0
    await reach(Date.now() + handshakeMs)
    if (this.#state === 'muted') return client.resume()
    for (const port of this.#state === 'up' ? this.targets : []) {
      const server = this.#track(connect(port, '127.0.0.1'))
      if (!(await once(server, 'connect').catch(() => false))) continue
      client.on('data', (chunk) => this.requests.push(...(/^[A-Z]+ \S+(?= HTTP)/.exec(chunk.toString('latin1')) ?? [])))
      this.out.forward(client, server)
      return this.back.forward(server, client)
    }
    client.destroy()
  }
}
