// A Mosquitto bridge with the defaults of its manual, and the import of what `mosquitto_sub` prints.

import assert from 'node:assert/strict'
import { on } from 'node:events'
import { writeFileSync } from 'node:fs'

import mqtt from 'mqtt'

import { PATIENCE_MS, eventually, step } from '../support/check.mjs'
import { startCluster } from '../support/cluster.mjs'
import { directory, freePort, kill, launch, logTo, run } from '../support/sandbox.mjs'

/**
 * Connects a client whose `next` returns the topic, payload and RETAIN of its next message.
 *
 * @type {(port: number, protocolVersion: 4 | 5) => Promise<{
 *   follow: (filter: string, rap?: boolean) => Promise<unknown>,
 *   write: (topic: string, payload: string | Buffer) => Promise<unknown>,
 *   next: () => Promise<[string, string, boolean]>,
 * }>}
 */
async function connect(port, protocolVersion) {
  const options = { protocolVersion, reconnectPeriod: 0 }
  const client = await eventually(() => mqtt.connectAsync(`mqtt://127.0.0.1:${port}`, options, false))
  const emitter = /** @type {import('node:events').EventEmitter} */ (/** @type {unknown} */ (client))
  const messages = on(emitter, 'message', { signal: AbortSignal.timeout(PATIENCE_MS) })
  return {
    follow: (filter, rap) => client.subscribeAsync(filter, { qos: 1, rap }),
    write: (topic, payload) => client.publishAsync(topic, payload, { qos: 1, retain: true }),
    async next() {
      const [topic, payload, { retain }] = (await messages.next()).value
      return [topic, String(payload), retain]
    },
  }
}

process.chdir(directory)
const nodes = await startCluster('bridge', 3)
const banyan = await connect(nodes[1].ports.mqtt, 5)

await step('banyanctl imports the output of mosquitto_sub', async () => {
  const values = { 'saved/=a': '=1+1', 'saved/b': '{"zip":"01067"}', 'saved/c//1': '-21.5', 'saved/d': Buffer.from([0xfb, 1]) }
  const stored = async () =>
    (await nodes[1].get('topics?filter=saved/%23')).items.map(
      (/** @type {Record<string, unknown>} */ { topic, payload, payload_base64 }) => [topic, payload, payload_base64],
    )
  for (const [topic, payload] of Object.entries(values)) await banyan.write(topic, payload)
  const before = await stored()
  assert.equal(before.length, 4)
  // The contents of the file have precedence over its name.
  await run('sh', ['-c', `mosquitto_sub -L 'mqtt://127.0.0.1:${nodes[1].ports.mqtt}/saved/#' -F %j -C 4 > all.csv`])
  for (const topic of Object.keys(values)) await banyan.write(topic, 'changed')
  await nodes[1].ctl('import all.csv --overwrite')
  assert.deepEqual(await stored(), before)
})

await banyan.write('in/before', '1')
await banyan.write('both/before', '2')
const port = await freePort()
writeFileSync(
  'mosquitto.conf',
  `listener ${port} 127.0.0.1
allow_anonymous true
connection office
address 127.0.0.1:${nodes[0].ports.mqtt}
topic in/# in
topic out/# out
topic both/# both
`,
)
const mosquitto = launch('mosquitto', ['-c', 'mosquitto.conf'], logTo('mosquitto'))
const office = await connect(port, 4)
const STATE = /^\$SYS\/broker\/connection\/.*office.*\/state$/

await step('retained messages are transferred when the bridge subscribes, and it reports its state', async () => {
  // Those of `both` come last.
  await office.follow('both/#')
  assert.equal((await office.next())[0], 'both/before')
  await office.follow('in/#')
  assert.deepEqual(await office.next(), ['in/before', '1', true])
  await banyan.follow('$SYS/broker/connection/#')
  const [topic, ...state] = await banyan.next()
  assert.match(topic, STATE)
  assert.deepEqual(state, ['1', true])
})

await step('messages pass out and in, and stay retained', async () => {
  for (const filter of ['out/#', 'both/#']) await banyan.follow(filter, true)
  assert.deepEqual(await banyan.next(), ['both/before', '2', true])
  await office.write('out/1', 'a')
  assert.deepEqual(await banyan.next(), ['out/1', 'a', true])
  await banyan.write('in/1', 'b')
  assert.deepEqual(await office.next(), ['in/1', 'b', false])
  const later = await connect(port, 4)
  await later.follow('in/1')
  assert.deepEqual(await later.next(), ['in/1', 'b', true])
})

await step('a message for both directions arrives once on each side', async () => {
  // An echo would arrive before the response of the other side.
  for (const [index, writer] of [office, banyan, office].entries()) {
    await writer.write(`both/${index}`, 'c')
    assert.deepEqual(await office.next(), [`both/${index}`, 'c', false])
    assert.deepEqual(await banyan.next(), [`both/${index}`, 'c', true])
  }
})

await step('the will of the bridge is published', async () => {
  await kill(mosquitto)
  const [topic, payload] = await banyan.next()
  assert.match(topic, STATE)
  assert.equal(payload, '0')
})
process.exit()
