// Six libraries receive through a load balancer while their node is killed: each with a session of its own, and as a worker.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { createInterface } from 'node:readline'
import { pipeline } from 'node:stream'

import mqtt from 'mqtt'

import { becomes, eventually, range, report, step } from '../support/check.mjs'
import { leaderOf, startCluster, untilUpgraded } from '../support/cluster.mjs'
import { freePort, launch, logTo } from '../support/sandbox.mjs'

/** Messages to each topic in one step. The node is killed after half of them. */
const COUNT = 1000
const AT_ONCE = 20

const nodes = await startCluster('failover', 3)
await untilUpgraded(nodes)
/** The node to which the load balancer sends new connections. */
let target = nodes[0]
const port = await freePort()
const balancer = createServer((client) => pipeline(client, connect(target.ports.mqtt, '127.0.0.1'), client, () => {}))
await once(balancer.listen(port, '127.0.0.1'), 'listening')

/** @typedef {(version: string, id: string, filter: string, receive: (payload: string) => void) => void} Follow */

/** @type {(command: (version: string, id: string, filter: string) => string) => Follow} */
const program = (command) => (version, id, filter, receive) => {
  const line = command(version, id, filter).split(' ')
  const child = launch('stdbuf', ['-oL', ...line], ['ignore', 'pipe', logTo(id)[2] ?? 'ignore'])
  createInterface(child.stdout ?? assert.fail()).on('line', receive)
}
/** @param {string} library */
const python = (library) =>
  program((version, id, filter) => `python ${import.meta.dirname}/follow.py ${library} ${version} ${port} ${id} ${filter}`)

/** @type {Record<string, Follow>} */
const LIBRARIES = {
  paho: python('paho'),
  aiomqtt: python('aiomqtt'),
  gmqtt: python('gmqtt'),
  mosquitto: program(
    (version, id, filter) => `mosquitto_sub -h 127.0.0.1 -p ${port} -V ${version} -i ${id} -t ${filter} -q 1 -c`,
  ),
  libpaho: program((version, id, filter) => `follow ${version} tcp://127.0.0.1:${port} ${id} ${filter}`),
  mqttjs: (version, clientId, filter, receive) => {
    const session = { clientId, clean: false, properties: { sessionExpiryInterval: 600 } }
    mqtt
      .connect(`mqtt://127.0.0.1:${port}`, { ...session, protocolVersion: version === '5' ? 5 : 4 })
      .on('error', () => {})
      .on('message', (_, payload) => receive(payload.toString()))
      .subscribe(filter, { qos: 1 })
  },
}

/** @type {Map<string, number[]>} */
const sessions = new Map()
/** @type {number[]} */
const jobs = []
let sent = 0

/** Sends numbers through `node`. @type {(node: import('../support/cluster.mjs').Node, halfway: () => Promise<void>) => Promise<void>} */
async function send(node, halfway) {
  const publisher = await mqtt.connectAsync(`mqtt://127.0.0.1:${node.ports.mqtt}`)
  for (let count = 0; count < COUNT; count += AT_ONCE) {
    const numbers = range(AT_ONCE).map(() => String(sent++))
    await Promise.all(
      numbers.flatMap((number) => ['own', 'jobs'].map((topic) => publisher.publishAsync(topic, number, { qos: 1 }))),
    )
    if (count === COUNT / 2) await halfway()
  }
  await publisher.endAsync()
  for (const [id, received] of sessions) await eventually(() => assert.deepEqual([...new Set(received)], range(sent), id))
  await becomes(() => new Set(jobs).size, sent)
}

/** @param {import('../support/cluster.mjs').Node} victim */
async function loseNode(victim) {
  const [next, other] = nodes.filter((node) => node !== victim)
  await send(other, async () => {
    target = next
    await victim.kill()
  })
  await victim.start()
}

await step('each library subscribes with both versions, at the leader', async () => {
  target = await leaderOf(nodes)
  for (const [library, follow] of Object.entries(LIBRARIES)) {
    for (const version of ['5', '311']) {
      const [id, received] = [`${library}-${version}`, /** @type {number[]} */ ([])]
      sessions.set(id, received)
      follow(version, id, 'own', (payload) => received.push(Number(payload)))
      follow(version, `${id}-worker`, '$share/workers/jobs', (payload) => jobs.push(Number(payload)))
    }
  }
  for (const id of [...sessions.keys()].flatMap((id) => [id, `${id}-worker`]))
    await becomes(async () => (await target.get(`sessions/${id}`)).subscriptions.length, 1)
})

await step('the leader is killed, and all messages arrive in order', () => loseNode(target))
await step('their next node is killed too', () => loseNode(target))
report('repeated jobs', [jobs.length - sent])
process.exit()
