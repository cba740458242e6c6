// A device or an operator: it sends numbered messages, and counts those that arrive.

import assert from 'node:assert/strict'
import { setTimeout } from 'node:timers/promises'

import mqtt from 'mqtt'

import { eventually, range } from '../../support/check.mjs'
import { record, connect } from '../support.mjs'
import { exactly } from './figures.mjs'

/** @import { Figure } from './figures.mjs' */

/** Messages that have not arrived after this many seconds without progress count as lost. */
const QUIET_S = 60

/**
 * Waits until `count` reaches its goal or stops changing.
 *
 * @type {(count: () => number | Promise<number>, goal: number, seconds?: number) => Promise<Figure>}
 */
export async function settle(count, goal, seconds = QUIET_S) {
  let [value, changed] = [await count(), Date.now()]
  while (value !== goal && Date.now() - changed < seconds * 1000) {
    await setTimeout(250)
    const next = await count()
    if (next !== value) [value, changed] = [next, Date.now()]
  }
  return exactly(value, goal)
}

export class Client {
  /** @type {(port: number, filter?: string) => Promise<Client>} */
  static async connect(port, filter) {
    const { client, all } = filter ? await record(port, filter) : { client: await connect(port, 5), all: () => [] }
    return new Client(client, all)
  }

  /**
   * @param {mqtt.MqttClient} client
   * @param {(topic: string) => string[]} all the payloads that have arrived
   */
  constructor(client, all) {
    this.client = client
    this.all = all
  }

  /** @type {(topic: string, payload: string, options?: mqtt.IClientPublishOptions) => Promise<unknown>} */
  publish(topic, payload, options = {}) {
    return this.client.publishAsync(topic, payload, { qos: 1, ...options })
  }

  /** @type {(topic: string, count: number, options?: mqtt.IClientPublishOptions) => Promise<void>} */
  async send(topic, count, options) {
    // Mosquitto disconnects a client with more than 20 messages in flight.
    for (let first = 0; first < count; first += 10) {
      await Promise.all(range(Math.min(10, count - first)).map((index) => this.publish(topic, String(first + index), options)))
    }
  }

  /**
   * Counts the different payloads of a topic.
   *
   * @type {(topic: string, goal: number, seconds?: number) => Promise<Figure>}
   */
  receive(topic, goal, seconds) {
    return settle(() => new Set(this.all(topic)).size, goal, seconds)
  }

  /** @param {string[]} topics */
  repeats(...topics) {
    return exactly(
      topics.reduce((sum, topic) => sum + this.all(topic).length - new Set(this.all(topic)).size, 0),
      0,
    )
  }

  /**
   * Publishes until one of its messages arrives at `other`.
   *
   * @type {(topic: string, other: Client, there: string, options?: mqtt.IClientPublishOptions) => Promise<void>}
   */
  async reach(topic, other, there, options) {
    const payload = crypto.randomUUID()
    await eventually(async () => {
      await this.publish(topic, payload, options)
      await eventually(() => assert(other.all(there).includes(payload), `no message on ${topic} arrives as ${there}`), 2)
    }, QUIET_S)
  }

  end() {
    this.client.end(true)
  }
}

/**
 * The retained messages that a new subscriber gets.
 *
 * @type {(at: {port: number}, filter: string) => Promise<Record<string, string>>}
 */
export async function valuesAt({ port }, filter) {
  const client = await mqtt.connectAsync({ host: '127.0.0.1', port, reconnectPeriod: 0 })
  const last = `last/${crypto.randomUUID()}`
  /** @type {Record<string, string>} */
  const values = {}
  let hasAll = false
  client.on('message', (topic, payload, { retain }) => {
    if (retain) values[topic] = String(payload)
    hasAll ||= topic === last
  })
  await client.subscribeAsync([filter, last], { qos: 1 })
  await client.publishAsync(last, '', { qos: 1 })
  await eventually(() => assert(hasAll))
  await client.endAsync()
  return values
}

/**
 * Counts the topics that have the expected value, or none where `undefined` is expected.
 *
 * @type {(at: {port: number}, filter: string, expected: Record<string, string | undefined>) => Promise<Figure>}
 */
export function agreement(at, filter, expected) {
  const topics = Object.keys(expected)
  return settle(async () => {
    const values = await valuesAt(at, filter)
    const count = topics.filter((topic) => values[topic] === expected[topic]).length
    return count < topics.length ? setTimeout(1000, count) : count
  }, topics.length)
}
