// The uplink of a site: a TCP proxy that can be thin, be cut, and report its traffic.

import { once } from 'node:events'
import { createConnection, createServer } from 'node:net'
import { setTimeout } from 'node:timers/promises'

import { freePort, run } from '../../support/sandbox.mjs'

/** @import { Socket } from 'node:net' */

/** IPv4, and TCP with timestamps. */
const HEADER_BYTES = 52
/** The bytes for which a connection occupies a thin line at a time. */
const SLICE_BYTES = 500

export class Line {
  port = 0
  isCut = false
  isSilent = false
  /** The connections that it has accepted so far. */
  accepted = 0
  /** The bytes that it has passed on, without headers. */
  carried = 0
  /** @type {Set<Socket>} The open connections of the site. */
  open = new Set()
  /** The time at which each direction is free again. All connections share the line. */
  freeAt = { up: 0, down: 0 }
  server = createServer({ noDelay: true }, (near) => this.accept(near))

  /**
   * @param {number} farPort
   * @param {number} [bitsPerSecond] in each direction
   */
  constructor(farPort, bitsPerSecond) {
    this.farPort = farPort
    this.bitsPerSecond = bitsPerSecond
  }

  async listen() {
    this.port = await freePort()
    await once(this.server.listen(this.port, '127.0.0.1'), 'listening')
    return this
  }

  /** @param {Socket} near */
  accept(near) {
    if (this.isCut) return void near.destroy()
    const far = createConnection({ port: this.farPort, host: '127.0.0.1', noDelay: true })
    this.accepted++
    this.open.add(near.on('close', () => this.open.delete(near)))
    this.carry(near, far, 'up')
    this.carry(far, near, 'down')
  }

  /** @type {(from: Socket, to: Socket, way: 'up' | 'down') => Promise<void>} */
  async carry(from, to, way) {
    try {
      for await (const chunk of from.on('error', () => {})) {
        if (this.isSilent) continue
        const step = this.bitsPerSecond ? SLICE_BYTES : chunk.length
        for (let start = 0; start < chunk.length && !to.destroyed; start += step) {
          const slice = chunk.subarray(start, start + step)
          if (this.bitsPerSecond) {
            this.freeAt[way] = Math.max(this.freeAt[way], Date.now()) + (8000 * slice.length) / this.bitsPerSecond
            await setTimeout(this.freeAt[way] - Date.now())
          }
          to.write(slice)
          this.carried += slice.length
        }
      }
      to.end()
    } catch {
      to.destroy()
    }
  }

  /** Ends all connections, and refuses new ones until `mend`. */
  cut() {
    this.isCut = true
    for (const socket of this.open) socket.destroy()
  }

  /** Discards all bytes until `mend`, which ends the connections. Neither side notices the cut before that. */
  silence() {
    this.isCut = this.isSilent = true
  }

  mend() {
    if (this.isSilent) this.cut()
    this.isCut = this.isSilent = false
  }

  close() {
    this.cut()
    this.server.close()
  }

  /**
   * The traffic of the site in both directions during `action`, as the kernel counts it. The packets include bare
   * acknowledgements, and the bytes include headers.
   *
   * @param {() => Promise<unknown>} action
   */
  async measure(action) {
    const read = async () => {
      const text = await run('ss', ['-Htin', 'state', 'established', `dst 127.0.0.1:${this.port}`])
      const sum = (/** @type {RegExp} */ fields) => [...text.matchAll(fields)].reduce((all, [, count]) => all + Number(count), 0)
      return { packets: sum(/ segs_(?:in|out):(\d+)/g), data: sum(/ bytes_(?:sent|received):(\d+)/g) }
    }
    const connections = () => `${this.accepted} ${this.open.size}`
    const [former, before] = [connections(), await read()]
    await action()
    const after = await read()
    if (connections() !== former) throw new Error('a connection began or ended on an undisturbed line')
    if (before.packets === 0) throw new Error('ss shows no counters of the connections')
    const packets = after.packets - before.packets
    return { packets, bytes: after.data - before.data + HEADER_BYTES * packets }
  }
}
