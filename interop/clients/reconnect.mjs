// MQTT.js with its default options reconnects by itself: after a lost quorum, a drain, and a restart.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { setTimeout } from 'node:timers/promises'

import mqtt from 'mqtt'

import { becomes, eventually, step } from '../support/check.mjs'
import { createCluster } from '../support/cluster.mjs'
import { call } from '../support/http.mjs'

/** Longer than a node holds back a write or a CONNECT without a quorum. */
const OUTAGE_MS = 20_000

const nodes = await createCluster('reconnect', 3)
const [first, second, third] = nodes
const address = `mqtt://127.0.0.1:${first.ports.mqtt}`
/** @type {mqtt.MqttClient[]} */
const clients = []

/** @type {(url: string, options?: mqtt.IClientOptions) => void} */
function connect(url, options) {
  // The code of a socket's error is a name. That of a refusal is a number, and MQTT.js gives up after it.
  clients.push(
    mqtt.connect(url, options).on('error', (error) => assert.equal(typeof Reflect.get(error, 'code'), 'string', error)),
  )
}

const writeAll = () => Promise.all(clients.map((client) => client.publishAsync('reconnect', 'here', { qos: 1, retain: true })))

async function untilConnected() {
  await becomes(() => clients.every(({ connected }) => connected), true)
  await writeAll()
}

/** Waits until each client has lost its connection, and has tried in vain to open another. */
async function untilRetried() {
  await becomes(() => clients.some(({ connected }) => connected), false)
  for (const event of /** @type {const} */ (['reconnect', 'close']))
    await Promise.all(clients.map((client) => new Promise((resolve) => client.once(event, () => resolve(event)))))
}

await step('clients connect while the nodes start', async () => {
  connect(address)
  connect(address, { protocolVersion: 5 })
  connect(`ws://127.0.0.1:${first.ports.http}/mqtt`)
  await Promise.all(nodes.map((node) => node.start()))
  await untilConnected()
})

await step('they write without a quorum, and one more connects', async () => {
  await Promise.all([second.kill(), third.kill()])
  await eventually(() => assert.rejects(call('GET', `${first.url}/health/ready`)))
  const writes = Promise.allSettled([writeAll()])
  connect(address)
  await setTimeout(OUTAGE_MS)
  await second.start()
  await untilConnected()
  await Promise.all([writes, third.start()])
})

await step('their node is drained', async () => {
  await eventually(() => call('POST', `${first.url}/v1/cluster/members/1/drain`))
  await untilRetried()
  await call('DELETE', `${first.url}/v1/cluster/members/1/drain`)
  await untilConnected()
})

await step('their node restarts', async () => {
  assert(first.process?.kill('SIGTERM'))
  await once(first.process ?? assert.fail(), 'exit')
  await untilRetried()
  await first.start()
  await untilConnected()
})
process.exit()
