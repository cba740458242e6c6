// The brokers, lines and clients of one run of a row. Only the site differs between the two runs.

import { writeFileSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'

import { startBanyan, startMosquitto } from './brokers.mjs'
import { Client } from './client.mjs'
import { Line } from './line.mjs'

/** @import { Node } from '../../support/cluster.mjs' */
/** @import { Broker } from './brokers.mjs' */
/** @import { Figures } from './figures.mjs' */

/**
 * @typedef {object} Row
 * @property {string} name
 * @property {boolean} [isSlow] it waits for minutes, with little work
 * @property {(stage: Stage) => Promise<Figures>} run
 *
 * @typedef {object} Setup
 * @property {string} bridge the `connection` sections of Mosquitto
 * @property {string[]} [commands] the commands of `banyanctl` for the same purpose; without them, Banyan imports the sections
 *
 * @typedef {Broker & {node?: Node, link: (setup: Setup) => Promise<void>}} Site
 */

/** It only ends a row that hangs. */
const ROW_S = 600

export const FAR_SIDES = /** @type {const} */ (['Mosquitto', 'Banyan'])

export class Stage {
  /** @type {(() => unknown)[]} */
  endings = []
  /** @type {Node[]} */
  sites = []
  /** @type {string[]} The names of the brokers' logs. */
  names = []
  /** @type {string[]} The errors that the links have reported at the end. */
  reports = []

  /** @param {'link' | 'bridge'} kind */
  constructor(kind) {
    this.kind = kind
  }

  /** @type {(row: Row) => Promise<Figures | Error>} */
  async play(row) {
    const hang = setTimeout(ROW_S * 1000, new Error(`no result in ${ROW_S} s`))
    const result = await Promise.race([row.run(this), hang]).catch((error) =>
      error instanceof Error ? error : new Error(String(error)),
    )
    for (const node of this.sites) {
      // A row may end with a site that is down.
      for (const { name, error } of await linksOf(node).catch(() => [])) if (error) this.reports.push(`${name}: ${error}`)
    }
    for (const end of this.endings.reverse()) await end()
    return result
  }

  /** @type {<T extends Broker>(broker: T) => T} */
  own(broker) {
    this.names.push(broker.name)
    this.endings.push(broker.kill)
    return broker
  }

  /** @param {string} [settings] */
  async mosquitto(settings) {
    return this.own(await startMosquitto(settings))
  }

  /** @type {(kind: typeof FAR_SIDES[number]) => Promise<Broker>} */
  async far(kind) {
    return kind === 'Banyan' ? this.own(await startBanyan()) : this.mosquitto()
  }

  /** @returns {Promise<Site>} */
  async site() {
    if (this.kind === 'bridge') {
      const mosquitto = await this.mosquitto()
      return { ...mosquitto, link: ({ bridge }) => mosquitto.bridge(bridge) }
    }
    const banyan = this.own(await startBanyan())
    this.sites.push(banyan.node)
    return { ...banyan, link: (setup) => addLinks(banyan.node, setup) }
  }

  /** @type {(to: {port: number}, bitsPerSecond?: number) => Promise<Line>} */
  async line({ port }, bitsPerSecond) {
    const line = await new Line(port, bitsPerSecond).listen()
    this.endings.push(() => line.close())
    return line
  }

  /** @type {(at: {port: number}, filter?: string) => Promise<Client>} */
  async client({ port }, filter) {
    const client = await Client.connect(port, filter)
    this.endings.push(() => client.end())
    return client
  }
}

/** @type {(node: Node) => Promise<{kind: string, name: string, paused?: boolean, error?: string}[]>} */
async function linksOf(node) {
  const list = async (/** @type {string} */ kind) =>
    (await node.get(`${kind}s`)).items.map((/** @type {object} */ item) => ({ ...item, kind }))
  return [...(await list('sink')), ...(await list('source'))]
}

/** @type {(node: Node, setup: Setup) => Promise<void>} */
async function addLinks(node, { bridge, commands }) {
  writeFileSync(`${node.name}.conf`, bridge)
  for (const command of commands ?? [`import mosquitto ${node.name}.conf`]) await node.ctl(command)
  if (commands) return
  // The import pauses a link that would displace the bridge.
  for (const { kind, name, paused } of await linksOf(node)) if (paused) await node.ctl(`${kind} run ${name}`)
}
