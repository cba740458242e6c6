// The commands of "Keep rules", with the messages of those devices from stock clients. The leader is killed in between.

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'

import { Postgres } from '../sinks/postgres.mjs'
import { becomes, eventually, range, step } from '../support/check.mjs'
import { leaderOf, startCluster, untilUpgraded } from '../support/cluster.mjs'
import { directory, env, run } from '../support/sandbox.mjs'
import { connect, Mosquitto, record, runPage } from './support.mjs'

const json = JSON.stringify
const BIRTH = 'spBv1.0/plant/NBIRTH/edge'
const UPLINK = 'v3/my-app@ttn/devices/soil-1/up'

/**
 * The topic of each reading, its QoS, its payload for a number, and the topic under which it is kept.
 *
 * @type {[string, number, (number: number) => string, string?][]}
 */
const READINGS = [
  ['tele/plug/SENSOR', 0, (Power) => json({ Time: '2027-01-03T06:00:00', ENERGY: { Power } })],
  ['tele/plug/STATE', 0, (UptimeSec) => json({ UptimeSec, POWER: 'ON' })],
  ['stat/plug/POWER', 0, (number) => (number % 2 ? 'ON' : 'OFF')],
  ['stat/strip/POWER2', 0, (number) => (number % 2 ? 'OFF' : 'ON')],
  [
    'plus1-a8/events/rpc',
    1,
    (apower) => json({ method: 'NotifyStatus', params: { 'switch:0': { apower } } }),
    'shellies/plus1-a8/state',
  ],
  ['plus1-a8/status/switch:0', 1, (apower) => json({ id: 0, output: true, apower })],
  ['zigbee2mqtt/kitchen', 0, (temperature) => json({ temperature, linkquality: 87 }), 'zigbee/kitchen'],
  ['application/17/device/0004a30b001c0530/event/up', 0, (fCnt) => json({ fCnt, data: 'qg==' }), 'lora/0004a30b001c0530'],
  [BIRTH, 0, (number) => `\u0008${number}\u0012`, `$sparkplug/certificates/${BIRTH}`],
  [UPLINK, 0, (f_cnt) => json({ uplink_message: { f_cnt } }), 'ttn/my-app@ttn/soil-1'],
]
const COMMANDS = [
  'cmnd/plug/POWER',
  'plus1-a8/rpc',
  'zigbee2mqtt/kitchen/set',
  'application/17/device/0004a30b001c0530/command/down',
]

process.chdir(directory)
const postgres = await Postgres.create()
const ttn = await Mosquitto.create('allow_anonymous true\nmax_qos 0')
const nodes = await startCluster('home', 3, undefined, [`--sync-ca=${postgres.ca}`, '--ordinary-roots=$sparkplug'])
await untilUpgraded(nodes)
const leader = await leaderOf(nodes)
const [node, other] = nodes.filter((each) => each !== leader)
const [subscriber, plug] = [await record(other.ports.mqtt, '#'), await connect(node.ports.mqtt)]

/** @param {number} number */
async function report(number) {
  for (const [topic, qos, payload] of READINGS) {
    const port = topic === UPLINK ? ttn.port : node.ports.mqtt
    await run('mosquitto_pub', ['-h', '127.0.0.1', '-p', `${port}`, '-q', `${qos}`, '-t', topic, '-m', payload(number)])
  }
  await becomes(() => subscriber.all(UPLINK).length, number + 1)
}

/** The stand-in stores nothing for the source. */
const untilSubscribed = (/** @type {number} */ notAt) =>
  eventually(async () => {
    const source = await node.get('sources/ttn')
    assert(source.connected && source.node !== notAt)
  })

await step('the commands of the page run', async () => {
  writeFileSync('key', 'NNSXS.KEY\n')
  Object.assign(env, { BANYAN_ENDPOINT: node.url, TTN: ttn.url, DB: `localhost:${postgres.port}` })
  await runPage('develop/keep-rules.md')
  // The page gives a history and an archive only to Tasmota.
  for (const [index, [topic, , , kept = topic]] of READINGS.entries()) {
    if (kept.startsWith('tele/')) continue
    await node.ctl(`history set h${index} ${kept} --keep 1d`)
    await node.ctl(`sink set s${index} ${kept} --to postgres://banyan@${env.DB}/iot --table readings --password-file pw`)
  }
  await untilSubscribed(0)
})

const DURING = range(200).map(String)
await step('devices report before, while and after the leader is killed', async () => {
  await report(0)
  for (const number of DURING) {
    await plug.publishAsync('tele/meter/SENSOR', number)
    if (number === '100') await leader.kill()
  }
  await untilSubscribed(leader.id)
  for (const topic of COMMANDS) await plug.publishAsync(topic, '1', { qos: 1 })
  for (const number of [1, 2]) await report(number)
})

await step('each reading is in the list, the history and PostgreSQL, and the subscriber has it once', async () => {
  const all = READINGS.map(([topic, , payload, kept = topic]) => ({ topic, kept, payloads: range(3).map(payload) }))
  for (const { topic, kept, payloads } of [...all, { topic: 'tele/meter/SENSOR', kept: 'tele/meter/SENSOR', payloads: DURING }]) {
    /** @type {(path: string) => Promise<string[]>} */
    const read = async (path) =>
      (await other.get(`${path}?filter=${encodeURIComponent(kept)}&limit=1000`)).items.map(
        (/** @type {any} */ item) => item.payload,
      )
    await becomes(() => read('topics'), payloads.slice(-1))
    assert.deepEqual(await read('history'), payloads)
    const rows = `SELECT convert_from(payload, 'UTF8') FROM readings WHERE topic = '${kept}' ORDER BY revision, ordinal`
    await becomes(() => postgres.sql(rows), payloads.join('\n'))
    assert.deepEqual(subscriber.all(topic), payloads)
  }
  for (const topic of COMMANDS) await assert.rejects(other.get(`topics/${topic}`), /404/)
  console.log(await node.ctl('keep list'))
})

const payloadOf = async (/** @type {string} */ topic) =>
  (await other.get(`topics?filter=${encodeURIComponent(topic)}`)).items[0]?.payload

await step('a renamed Zigbee device leaves no copy', async () => {
  await plug.publishAsync('zigbee2mqtt/kitchen', '', { retain: true })
  await plug.publishAsync('zigbee2mqtt/pantry', '{}')
  await becomes(() => payloadOf('zigbee/pantry'), '{}')
  assert.equal(await payloadOf('zigbee/kitchen'), undefined)
})

await step('devices of two applications of The Things Stack may have one name', async () => {
  const first = await payloadOf('ttn/my-app@ttn/soil-1')
  await plug.publishAsync('v3/other@ttn/devices/soil-1/up', '{}', { qos: 1 })
  assert.deepEqual([await payloadOf('ttn/other@ttn/soil-1'), await payloadOf('ttn/my-app@ttn/soil-1')], ['{}', first])
})

await step("the press of a Shelly's button stays in its state, as the page says", async () => {
  const events = [{ component: 'input:0', event: 'single_push' }]
  await plug.publishAsync('plus1-a8/events/rpc', json({ method: 'NotifyEvent', params: { events } }), { qos: 1 })
  await plug.publishAsync('plus1-a8/events/rpc', json({ method: 'NotifyStatus', params: { ts: 1 } }), { qos: 1 })
  assert.deepEqual(JSON.parse(await payloadOf('shellies/plus1-a8/state')).params.events, events)
})
process.exit()
