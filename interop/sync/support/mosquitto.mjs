// Devices: `mosquitto_pub` and `mosquitto_sub`.

import assert from 'node:assert/strict'
import { createInterface } from 'node:readline'

import { becomes } from '../../support/check.mjs'
import { launch, run } from '../../support/sandbox.mjs'

/** @import { Node } from '../../support/cluster.mjs' */

/** @type {(node: Node, topic: string) => string[]} */
const options = (node, topic) => ['-h', '127.0.0.1', '-p', String(node.ports.mqtt), '-V', '5', '-q', '1', '--nodelay', '-t', topic]

/**
 * Writes a value; `null` deletes the topic.
 *
 * @type {(node: Node, topic: string, value: unknown) => Promise<void>}
 */
export async function publish(node, topic, value) {
  await run('mosquitto_pub', [...options(node, topic), '-r', ...(value === null ? ['-n'] : ['-m', JSON.stringify(value)])])
}

/**
 * Returns a function that writes values over one lasting connection.
 *
 * @type {(node: Node, topic: string) => (value: unknown) => void}
 */
export function publisher(node, topic) {
  const { stdin } = launch('mosquitto_pub', [...options(node, topic), '-r', '-l'], ['pipe', 'ignore', 'inherit'])
  return (value) => stdin?.write(`${JSON.stringify(value)}\n`)
}

/** @type {(node: Node, filter: string, onValue: (value: any) => void) => Promise<void>} */
export async function subscribe(node, filter, onValue) {
  // A retained message shows that the subscription is in effect.
  await publish(node, 'subscribed', 'subscribed')
  const { stdout } = launch('mosquitto_sub', [...options(node, filter), '-t', 'subscribed', '-F', '[%p]'], ['ignore', 'pipe', 'inherit'])
  let subscribed = false
  createInterface(stdout ?? assert.fail()).on('line', (line) => {
    const [value = null] = JSON.parse(line)
    if (value === 'subscribed') subscribed = true
    else onValue(value)
  })
  await becomes(() => subscribed, true)
}

/**
 * Returns an array to which the values of `filter` are appended.
 *
 * @type {(node: Node, filter: string) => Promise<unknown[]>}
 */
export async function subscriberLog(node, filter) {
  /** @type {unknown[]} */
  const log = []
  await subscribe(node, filter, (value) => log.push(value))
  return log
}
