// A Banyan of one node and a Mosquitto, with the same methods.

import { readFileSync, writeFileSync } from 'node:fs'

import { createCluster, untilUpgraded } from '../../support/cluster.mjs'
import { kill, run } from '../../support/sandbox.mjs'
import { Mosquitto } from '../support.mjs'

/**
 * @typedef {object} Broker
 * @property {string} name
 * @property {number} port
 * @property {string} data the file or folder of its state
 * @property {() => Promise<void>} start
 * @property {() => Promise<void>} stop keeps its state
 * @property {() => Promise<void>} kill
 */

export const OPEN = 'allow_anonymous true\npersistence true\nmax_queued_messages 0'
let count = 0

export async function startBanyan() {
  const [node] = await createCluster(`banyan-${++count}`, 1)
  const start = () => node.start().then(() => untilUpgraded([node]))
  await start()
  return {
    node,
    name: node.name,
    port: node.ports.mqtt,
    data: node.name,
    start,
    stop: () => node.kill(),
    kill: () => node.kill(),
  }
}

export async function startMosquitto(settings = OPEN) {
  const mosquitto = await Mosquitto.create(settings)
  const { name, port } = mosquitto
  const base = readFileSync(`${name}.conf`, 'utf8')
  return {
    name,
    port,
    data: `${name}.db`,
    start: () => mosquitto.start(),
    stop: () => mosquitto.stop(),
    kill: () => kill(mosquitto.process),
    reload: () => mosquitto.process?.kill('SIGHUP'),
    /** Restarts it with these bridges in place of the former ones. */
    async bridge(/** @type {string} */ sections) {
      await mosquitto.stop()
      writeFileSync(`${name}.conf`, base + sections)
      await mosquitto.start()
    },
  }
}

/**
 * Copies the state of a broker, as an image of its disk does, and returns the path of the copy.
 *
 * @param {Broker} broker
 */
export async function takeImage(broker) {
  await broker.stop()
  await run('cp', ['-a', broker.data, `${broker.data}.image`])
  await broker.start()
  return `${broker.data}.image`
}

/**
 * Restarts a broker with the state of an image, or else without any state.
 *
 * @type {(broker: Broker, image?: string) => Promise<void>}
 */
export async function putBack(broker, image) {
  await broker.kill()
  await run('rm', ['-rf', broker.data])
  if (image) await run('cp', ['-a', image, broker.data])
  await broker.start()
}
