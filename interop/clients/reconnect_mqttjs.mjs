// MQTT.js with its default options comes back by itself: after the quorum was lost, a drain, and a restart.
//
// Starts three nodes on PORT to PORT + 8, whose data goes to WORK. Ends with 0 if every client came back each time.

import { spawn } from 'node:child_process'
import { mkdirSync, openSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import mqtt from 'mqtt'

const PORT = Number(process.env.PORT ?? 28100)
const WORK = process.env.WORK ?? 'target/clients/reconnect'
/** Time for anything to happen, ms. */
const TIMEOUT = 60_000
const START = Date.now()

/** @param {string} text */
const log = (text) => console.log(`${((Date.now() - START) / 1000).toFixed(1).padStart(6)} s  ${text}`)

/** @param {number} ms */
const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms))

/**
 * Waits until `look` returns true.
 * @param {string} what
 * @param {() => boolean | Promise<boolean>} look
 */
async function until(what, look) {
  const end = Date.now() + TIMEOUT
  while (!(await look())) {
    if (Date.now() > end) throw new Error(`${what}: not within ${TIMEOUT / 1000} s`)
    await pause(50)
  }
}

class Node {
  /** @param {number} id from 1 */
  constructor(id) {
    this.id = id
    this.mqtt = `127.0.0.1:${PORT + id - 1}`
    this.http = `127.0.0.1:${PORT + 2 + id}`
    const peer = (/** @type {number} */ of) => `127.0.0.1:${PORT + 5 + of}`
    const members = [1, 2, 3].map((of) => `"${of}@${peer(of)}"`).join(', ')
    this.config = join(WORK, `node${id}.toml`)
    writeFileSync(
      this.config,
      `data_dir = "${join(WORK, `node${id}`)}"\nnode_id = ${id}\nmqtt = ["${this.mqtt}"]\nhttp = ["${this.http}"]\n` +
        `peer = "${peer(id)}"\nbootstrap = true\nmembers = [${members}]\n`,
    )
  }

  start() {
    const output = openSync(join(WORK, `node${this.id}.log`), 'a')
    this.process = spawn('banyan', ['--config', this.config], { stdio: ['ignore', output, output] })
    this.ended = new Promise((resolve) => this.process?.once('exit', resolve))
  }

  /** @param {NodeJS.Signals} signal */
  async stop(signal) {
    this.process?.kill(signal)
    await this.ended
  }

  /**
   * @param {string} path
   * @param {string} method
   */
  async call(path, method = 'GET') {
    const answer = await fetch(`http://${this.http}${path}`, { method }).catch(() => undefined)
    return answer?.status
  }

  /** @param {boolean} ready */
  async untilReady(ready = true) {
    await until(`node ${this.id} ready: ${ready}`, async () => ((await this.call('/health/ready')) === 200) === ready)
  }
}

class Client {
  /**
   * @param {string} name
   * @param {string} url
   * @param {import('mqtt').IClientOptions} [options]
   */
  constructor(name, url, options) {
    this.name = name
    /** @type {string[]} What happened, equal events after each other once. */
    this.events = []
    this.client = options ? mqtt.connect(url, options) : mqtt.connect(url)
    this.client.on('connect', () => this.note('connect'))
    this.client.on('close', () => this.note('close'))
    // Of a socket, as while a node is down, the code is a name: no news. Of a packet it is a number.
    this.client.on('error', (error) => {
      if (typeof (/** @type {{ code?: unknown }} */ (error).code) !== 'string') this.note(`error: ${error.message}`)
    })
    this.client.on('disconnect', ({ reasonCode, properties }) =>
      this.note(`DISCONNECT 0x${reasonCode?.toString(16)} ${properties?.serverReference ?? ''}`.trimEnd()),
    )
  }

  /** @param {string} event */
  note(event) {
    if (this.events.at(-1) === event) return
    this.events.push(event)
    log(`  ${this.name}: ${event}`)
  }

  async untilBack() {
    await until(`${this.name} is back`, () => this.client.connected)
    await this.client.publishAsync(`reconnect/${this.name}`, 'here', { qos: 1, retain: true })
  }
}

rmSync(WORK, { recursive: true, force: true })
mkdirSync(WORK, { recursive: true })
const nodes = [1, 2, 3].map((id) => new Node(id))
const [first, second, third] = nodes
/** @type {Client[]} */
const clients = []

/** @param {string} when */
async function allBack(when) {
  await Promise.all(clients.map((client) => client.untilBack()))
  log(`${when}: all ${clients.length} clients are connected and have written`)
}

try {
  nodes.forEach((node) => node.start())
  log('three nodes start; the clients connect to node 1 meanwhile')
  clients.push(
    new Client('tcp', `mqtt://${first.mqtt}`),
    new Client('tcp-v5', `mqtt://${first.mqtt}`, { protocolVersion: 5 }),
    new Client('ws', `ws://${first.http}/mqtt`),
  )
  await allBack('start')

  log('nodes 2 and 3 are killed: no quorum; the clients write, and one more connects')
  await Promise.all([second.stop('SIGKILL'), third.stop('SIGKILL')])
  await first.untilReady(false)
  const writes = clients.map(({ client }) => client.publishAsync('reconnect/lost', 'x', { qos: 1 }).catch(() => {}))
  clients.push(new Client('late', `mqtt://${first.mqtt}`))
  await pause(20_000)
  log('node 2 starts again')
  second.start()
  await allBack('quorum')
  await Promise.all(writes)
  third.start()
  await third.untilReady()

  log('node 1 drains')
  await until('a drain', async () => (await first.call('/v1/cluster/members/1/drain', 'POST')) === 200)
  await until('the end of all connections', () => clients.every(({ client }) => !client.connected))
  await pause(5_000)
  log('the drain is undone')
  await first.call('/v1/cluster/members/1/drain', 'DELETE')
  await allBack('drain')

  log('node 1 restarts')
  await first.stop('SIGTERM')
  await pause(3_000)
  first.start()
  await allBack('restart')

  const errors = clients.flatMap(({ events }) => events.filter((event) => event.startsWith('error')))
  if (errors.length) throw new Error(`errors: ${errors.join(', ')}`)
  log('every client came back by itself each time')
} catch (error) {
  log(`FAILED: ${error instanceof Error ? error.message : error}`)
  process.exitCode = 1
} finally {
  await Promise.all(clients.map(({ client }) => client.endAsync(true)))
  await Promise.all(nodes.map((node) => node.stop('SIGTERM')))
}
