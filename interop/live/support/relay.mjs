// A TCP proxy in front of each node, which loses connections and answers on request.

import { once } from 'node:events'
import { connect, createServer } from 'node:net'

import { range } from '../../support/check.mjs'
import { freePort } from '../../support/sandbox.mjs'

export class Relay {
  ports = []
  isOffline = false
  /** It goes offline just before this text would reach the client. */
  offlineAt
  /** CONNACK is delayed by so many ms, and with it the client's estimate of the cluster's clock. */
  connackDelay = 0
  #links = new Set()

  constructor(nodes, listener) {
    Object.assign(this, { nodes, listener })
  }

  async listen() {
    for (const index of range(this.nodes.length)) {
      const server = createServer({ noDelay: true }, (client) => this.#accept(client, this.nodes[index % this.nodes.length]))
      this.ports.push(await freePort())
      await once(server.listen(this.ports[index], '127.0.0.1'), 'listening')
    }
    return this
  }

  #accept(client, { ports }) {
    if (this.isOffline) return client.destroy()
    const node = connect({ port: ports[this.listener], host: '127.0.0.1', noDelay: true })
    const link = { node }
    this.#links.add(link)
    client
      .on('error', () => {})
      .on('close', () => node.end())
      .pipe(node)
    node.on('error', () => {}).on('close', () => this.#links.delete(link) && client.destroySoon())
    node.on('data', (bytes) => {
      if (link.isMuted) return
      if (this.connackDelay && bytes.includes('sequence-window')) return setTimeout(() => client.write(bytes), this.connackDelay)
      const at = this.offlineAt ? bytes.indexOf(this.offlineAt) : -1
      if (this.received !== undefined) this.received += bytes.toString('latin1')
      client.write(at < 0 ? bytes : bytes.subarray(0, at))
      if (at >= 0) this.offline()
    })
  }

  /** The present connections lose all further answers. */
  mute() {
    for (const link of this.#links) link.isMuted = true
  }

  cut() {
    for (const { node } of this.#links) node.destroy()
  }

  offline() {
    this.isOffline = true
    this.cut()
  }

  /** Also starts the counting again. */
  online() {
    Object.assign(this, { isOffline: false, offlineAt: undefined, connackDelay: 0, received: '' })
  }

  /** How often the client has received `text` since `online`. */
  count(text) {
    return this.received.split(text).length - 1
  }
}
