// A Mosquitto, stock clients, and the commands of a page of the manual.

import { once } from 'node:events'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createConnection } from 'node:net'
import { userInfo } from 'node:os'
import { join } from 'node:path'

import mqtt from 'mqtt'

import { eventually } from '../support/check.mjs'
import { directory, freePort, kill, launch, logTo, run } from '../support/sandbox.mjs'

export class Mosquitto {
  /** @type {import('node:child_process').ChildProcess | undefined} */
  process
  port = 0
  url = ''
  name = ''

  /** @param {string} settings */
  static async create(settings) {
    const port = await freePort()
    const broker = Object.assign(new Mosquitto(), { port, url: `mqtt://127.0.0.1:${port}`, name: `mosquitto-${port}` })
    const own = `user ${userInfo().username}\npersistence_file ${broker.name}.db\nset_tcp_nodelay true\nlistener ${port} localhost`
    writeFileSync(join(directory, `${broker.name}.conf`), `${own}\n${settings}\n`)
    await broker.start()
    return broker
  }

  async start() {
    this.process = launch('mosquitto', ['-c', `${this.name}.conf`], logTo(this.name))
    await eventually(async () => {
      const socket = createConnection(this.port, '127.0.0.1')
      await once(socket, 'connect')
      // It listens before its main loop runs, and until then it ignores SIGTERM. That loop closes the connection.
      await once(socket.end().resume(), 'close')
    })
  }

  /** In an orderly way, so that it saves its sessions. */
  async stop() {
    if (this.process?.kill('SIGTERM')) await once(this.process, 'exit')
  }

  /** Restarts it without its sessions. */
  async lose() {
    await kill(this.process)
    rmSync(join(directory, `${this.name}.db`))
    await this.start()
  }
}

/**
 * A client with a persistent session, which reconnects.
 *
 * @type {(port: number, protocolVersion?: 4 | 5) => Promise<mqtt.MqttClient>}
 */
export async function connect(port, protocolVersion = 4) {
  const session = { clientId: crypto.randomUUID(), clean: false, properties: { sessionExpiryInterval: 3600 } }
  const client = await mqtt.connectAsync({ host: '127.0.0.1', port, protocolVersion, reconnectPeriod: 200, ...session })
  return client.on('error', () => {})
}

/**
 * Subscribes, and collects the messages from then on.
 *
 * @param {number} port
 * @param {string} filter
 */
export async function record(port, filter) {
  const client = await connect(port, 5)
  /** @type {Map<string, {payload: string, isMarked: boolean}[]>} */
  const topics = new Map()
  client.on('message', (topic, payload, { properties }) => {
    if (!topics.has(topic)) topics.set(topic, [])
    topics.get(topic)?.push({ payload: String(payload), isMarked: Boolean(properties?.userProperties?.['banyan-via']) })
  })
  await client.subscribeAsync(filter, { qos: 1 })
  const beneath = (/** @type {string} */ root) => [...topics].flatMap(([topic, all]) => (topic.startsWith(root) ? all : []))
  const all = (/** @type {string} */ topic) => topics.get(topic)?.map(({ payload }) => payload) ?? []
  return {
    client,
    all,
    /** The payloads of a topic without repetitions. */
    firstOf: (/** @type {string} */ topic) => [...new Set(all(topic))],
    count: (/** @type {string} */ root) => beneath(root).length,
    /** The number of messages that have passed a sink. */
    marked: (/** @type {string} */ root) => beneath(root).filter(({ isMarked }) => isMarked).length,
  }
}

/**
 * Runs all `sh` blocks of a page.
 *
 * @param {string} page its path below `docs`
 */
export async function runPage(page) {
  const text = readFileSync(new URL(`../../docs/${page}`, import.meta.url), 'utf8')
  for (const [, script] of text.matchAll(/^```sh\n([^]*?)^```/gm)) await run('bash', ['-ec', script])
}
