// The worker of the manual (paho, MQTT 3.1.1) beside one of MQTT.js (5.0): a bad message, a worker that hangs, and the order of a device.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { setTimeout } from 'node:timers/promises'

import mqtt from 'mqtt'

import { becomes, eventually, range, step } from '../support/check.mjs'
import { startCluster, untilUpgraded } from '../support/cluster.mjs'
import { env, kill, launch, run } from '../support/sandbox.mjs'

const FILTER = '$share/workers/devices/#'
/** Each prints a line for each message that it has stored. */
const STORE = `
import os, time
def store(topic, payload):
    time.sleep(3600 if os.path.exists("hang-" + sys.argv[1]) else 0.002 * len(sys.argv[1]))
    os.write(1, b"%s %d\\n" % (topic.encode(), int(payload)))
`

const manual = readFileSync(new URL('../../docs/develop/workers.md', import.meta.url), 'utf8')
const example = /^```python\n([^]*?)^```/m.exec(manual)?.[1] ?? assert.fail('the manual has no worker')
const nodes = await startCluster('plant', 3)
await untilUpgraded(nodes)
env.BANYAN_ENDPOINT = nodes[0].url

/** @type {(command: string) => Promise<string>} */
const shell = (command) => run('bash', ['-ec', command])
/** @type {(command: string) => Promise<string>} */
const documented = (command) => (assert(manual.includes(command), `the manual lacks: ${command}`), shell(command))
const group = async () => JSON.parse(await shell('banyanctl -o json group show workers')).items[0]

/** @type {Map<string, number>} the last value of each topic */
const stored = new Map()
let crashes = 0

/** @type {(name: string, port: number) => void} */
function supervisePython(name, port) {
  const program = STORE + example.replace('1883', String(port))
  // It is meant to crash.
  const worker = launch('python', ['-c', program, name], ['ignore', 'pipe', 'ignore']).removeAllListeners('exit')
  createInterface(worker.stdout ?? assert.fail()).on('line', (line) => stored.set(line.split(' ')[0], Number(line.split(' ')[1])))
  worker.on('exit', (code) => code && (crashes++, supervisePython(name, port)))
  pythons.set(name, worker)
}

/** @type {Map<string, import('node:child_process').ChildProcess>} */
const pythons = new Map()
supervisePython('p', nodes[0].ports.mqtt)
supervisePython('python', nodes[1].ports.mqtt)
const properties = { sessionExpiryInterval: 3600 }
const modern = mqtt.connect({
  port: nodes[2].ports.mqtt,
  protocolVersion: 5,
  clientId: 'js',
  clean: false,
  reconnectPeriod: 50,
  properties,
})
modern.on('error', () => {}).subscribe(FILTER, { qos: 1 })
let hasCrashed = false
modern.on('connect', () => (hasCrashed = false))
modern.handleMessage = async ({ topic, payload }, done) => {
  await setTimeout(1)
  if (!hasCrashed && Number.isNaN(Number(payload))) {
    hasCrashed = true
    crashes++
    modern.stream.destroy()
  }
  if (!hasCrashed) stored.set(topic, Number(payload))
  done(hasCrashed ? new Error('crashed') : undefined)
}
const allConnected = () =>
  becomes(async () => (await group().catch(() => {}))?.members.filter((/** @type {any} */ one) => one.node).length, 3)
await allConnected()

const device = await mqtt.connectAsync({ port: nodes[0].ports.mqtt })
/** @type {(messages: [number | string, number | string][]) => Promise<unknown>} */
function publish(messages) {
  stored.clear()
  crashes = 0
  return Promise.all(messages.map(([name, value]) => device.publishAsync(`devices/${name}/report`, String(value), { qos: 1 })))
}
/** @type {[number, number][]} */
const jobs = range(100).map((number) => [number, number])
/** @type {(count: number) => [number, number][]} */
const bursts = (count) =>
  range(100).flatMap((number) => range(count).map((value) => /** @type {[number, number]} */ ([number, value])))

async function oldTopics() {
  await publish(bursts(5))
  await becomes(async () => (await group()).oldest, null)
  return range(100).filter((number) => stored.get(`devices/${number}/report`) !== 4).length
}

await step('without a policy, 100 jobs behind a bad one are done', async () => {
  await publish([['bad', 'x'], ...jobs])
  await becomes(() => stored.size, 100)
  await eventually(async () =>
    assert.match(await documented('banyanctl group show workers'), /oldest: devices\/bad\/report .*deliveries [4-9] +next in/),
  )
  await eventually(async () => assert.match(await shell('banyanctl health || true'), /group-stuck[^]*group "workers" is stuck/))
  console.log(await documented('banyanctl group list'), await shell('banyanctl group show workers; banyanctl health || true'))
  assert.match(await shell('banyanctl group skip workers --yes'), /the dead letter is dead-letters\/workers\/0\./)
  return `${crashes} crashes`
})

await step('without a key, topics end with an old value', async () => {
  await allConnected()
  const count = await oldTopics()
  assert(count > 0)
  return `${count} of 100`
})

await documented('banyanctl group set workers --key-levels 2 --ack-timeout 60s --max-deliveries 5 --dead-letters failed')

await step('with a key none does, while a worker restarts', async () => {
  const count = oldTopics()
  await eventually(() => assert(stored.size >= 20))
  await kill(pythons.get('python') ?? assert.fail())
  supervisePython('python', nodes[1].ports.mqtt)
  assert.equal(await count, 0)
})

await step('only the bad job becomes a dead letter', async () => {
  await allConnected()
  await publish([['bad', 'x'], ...jobs])
  await becomes(async () => [stored.size, (await group()).oldest], [100, null])
  const [letter, ...others] = JSON.parse(await shell(`banyanctl -o json list 'failed/#'`)).items
  assert.deepEqual([await shell(`banyanctl get ${letter.topic}`), others, crashes], ['x', [], 5])
})

await step('the jobs of a worker that hangs are done by the others', async () => {
  await allConnected()
  await shell('touch hang-p')
  await publish(jobs)
  await eventually(async () => assert.match(await shell('banyanctl group show workers'), /age [3-9]s +deliveries 1 +with p\n/))
  assert(stored.size < 100)
  await shell('banyanctl group set workers --ack-timeout 2s')
  await becomes(() => stored.size, 100)
  assert.match(await shell('banyanctl session ends p --cause limit'), /ack timeout/)
  await documented('banyanctl group delete workers')
})

process.exit()
