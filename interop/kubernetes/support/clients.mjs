// Clients that write through the Service, and the checks of what the cluster keeps.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'

import mqtt from 'mqtt'

import { eventually } from '../../support/check.mjs'
import { directory } from '../../support/sandbox.mjs'
import { nodes } from './kubelet.mjs'
import { send } from './request.mjs'

/** The address of the Service. */
export const SERVICE = '127.0.0.1'

export class Clients {
  /** @type {string[]} The topics of acknowledged writes, in order. */
  acknowledged = []
  comparisons = 0
  #tls = { ca: readFileSync(join(directory, 'servers/ca.crt')), servername: 'localhost' }
  #lastWriteAt = Date.now()
  #longestPauseMs = 0

  /** @param {string} token */
  constructor(token) {
    this.token = token
    for (const name of ['a', 'b', 'c']) void this.#write(name)
    void this.#compareClusters()
  }

  /** @type {(address: string, path: string) => Promise<string>} */
  get = (address, path) =>
    send(`https://${address}:8443${path}`, { ...this.#tls, headers: { Authorization: `Bearer ${this.token}` } })

  /**
   * Connects to `address`, and later to the Service.
   *
   * @type {(address: string, options: mqtt.IClientOptions) => mqtt.MqttClient}
   */
  connect(address, options) {
    const servers = [address, ...Array(100).fill(SERVICE)].map((host) => ({ host, port: 8883 }))
    const defaults = { ...this.#tls, servers, username: this.token, reconnectPeriod: 200 }
    return mqtt.connect({ protocol: 'mqtts', ...defaults, ...options }).on('error', () => {})
  }

  /** @type {(address: string, prefix: string) => Promise<string[]>} */
  async topics(address, prefix) {
    const topics = []
    for (let cursor = ''; ;) {
      const page = JSON.parse(await this.get(address, `/v1/topics?filter=${prefix}/%23&limit=10000${cursor}`))
      for (const { topic } of page.items) topics.push(topic)
      if (!page.next) return topics
      cursor = `&cursor=${page.next}`
    }
  }

  /** Waits for more writes, and finds all acknowledged ones at each ready node. Returns the figures since the last call. */
  async verify() {
    const goal = this.acknowledged.length + 20
    await eventually(() => assert.ok(this.acknowledged.length >= goal, 'no writes are acknowledged'))
    const expected = [...this.acknowledged]
    for (const [name, { address }] of [...nodes].filter(([, node]) => node.isReady)) {
      const found = new Set(await this.topics(address, 'written'))
      assert.deepEqual([name, expected.filter((topic) => !found.has(topic))], [name, []])
    }
    const figures = `${expected.length} writes kept; longest pause ${this.#longestPauseMs} ms`
    this.#longestPauseMs = 0
    return figures
  }

  /** @param {string} name */
  async #write(name) {
    // Unlike 3.1.1, MQTT 5.0 reports a refused write.
    const client = this.connect(SERVICE, { protocolVersion: 5, keepalive: 5 })
    for (let number = 0; ; number++) {
      const topic = `written/${name}/${number}`
      await client.publishAsync(topic, 'x', { qos: 1, retain: true })
      this.acknowledged.push(topic)
      this.#longestPauseMs = Math.max(this.#longestPauseMs, Date.now() - this.#lastWriteAt)
      this.#lastWriteAt = Date.now()
      await setTimeout(40)
    }
  }

  async #compareClusters() {
    /** @param {{ address: string }} node */
    const clusterIfReady = async ({ address }) => {
      await this.get(address, '/health/ready')
      return JSON.parse(await this.get(address, '/v1/cluster')).cluster_id
    }
    for (;;) {
      const polls = [...nodes.values()].map((node) => Promise.race([clusterIfReady(node).catch(() => {}), setTimeout(2000)]))
      const clusters = (await Promise.all(polls)).filter(Boolean)
      assert.ok(new Set(clusters).size <= 1, `nodes of the clusters ${clusters} are ready`)
      if (clusters.length > 1) this.comparisons++
      await setTimeout(200)
    }
  }
}
