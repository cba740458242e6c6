// The commands of "A site that works while it is cut off": one node and a centre of three, without an uplink for five minutes.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createConnection, createServer } from 'node:net'

import { becomes, eventually, range, step, ticks } from '../support/check.mjs'
import { startCluster, untilUpgraded } from '../support/cluster.mjs'
import { env, freePort } from '../support/sandbox.mjs'
import { connect, record, runPage } from './support.mjs'

const [DEVICES, OUTAGE_S] = [50, Number(process.env.OUTAGE ?? 300)]

const [[site], centre] = [await startCluster('site', 1), await startCluster('centre', 3)]
await Promise.all([[site], centre].map(untilUpgraded))

/** The directions in which the uplink swallows all bytes, without closing a connection. */
const cut = { up: false, down: false }
let connectionCount = 0
const uplink = createServer((near) => {
  const far = createConnection(centre[connectionCount++ % centre.length].ports.mqtt, '127.0.0.1')
  for (const [from, to, way] of /** @type {const} */ ([
    [near, far, 'up'],
    [far, near, 'down'],
  ])) {
    let hasLostBytes = false
    from.on('data', (/** @type {any} */ bytes) => (hasLostBytes ||= cut[way]) || to.write(bytes))
    from.on('error', () => {}).on('close', () => cut[way] || to.destroy())
  }
})
const port = await freePort()
await once(uplink.listen(port, '127.0.0.1'), 'listening')
Object.assign(env, { BANYAN_ENDPOINT: site.url, CENTRE: `mqtt://127.0.0.1:${port}` })
await runPage('operate/offline-site.md')
await centre[0].ctl('history set sites sites/# --keep 1d')
await eventually(async () => assert((await site.get('sources/down')).connected))

const [local, central] = [await record(site.ports.mqtt, '#'), await record(centre[1].ports.mqtt, 'sites/7/tele/#')]
const [operator, ...devices] = await Promise.all(
  [centre[2], ...range(DEVICES).map(() => site)].map(({ ports }) => connect(ports.mqtt)),
)
/** @type {string[]} */
const sent = []

/** Each device reports, and the centre sends a command. */
async function work() {
  const number = String(sent.length)
  sent.push(number)
  await Promise.all(devices.map((device, index) => device.publishAsync(`tele/${index}/SENSOR`, number)))
  await operator.publishAsync('sites/7/cmnd/pump', number, { qos: 1 })
  await becomes(() => local.count('tele/'), DEVICES * sent.length)
}

await step('the centre gets a batch whose acknowledgements are lost', async () => {
  await work()
  await becomes(() => [central.count('sites'), local.count('cmnd')], [DEVICES, 1])
  // The sink sends no further batch before it has the acknowledgements of this one.
  await becomes(async () => (await site.get('sinks/up')).counts.delivered, DEVICES)
  cut.down = true
  await work()
  await eventually(() => assert(central.count('sites') > DEVICES))
  cut.up = true
})

await step(`the site works alone for ${OUTAGE_S} s`, async () => {
  const before = central.count('sites')
  for await (const second of ticks(OUTAGE_S, 1000)) {
    await work()
    const newcomer = await connect(site.ports.mqtt)
    await newcomer.endAsync()
    assert.equal((await site.get('topics/tele/0/SENSOR?view=record')).payload, String(second + 2))
  }
  assert.deepEqual([central.count('sites'), local.count('cmnd')], [before, 1])
  console.log(await site.ctl('sink show up'), await site.ctl('source show down'))
})

await step('the centre has each reading once with its time, and the site each command', async () => {
  cut.up = cut.down = false
  await work()
  await becomes(() => local.all('cmnd/pump'), sent)
  for (const index of range(DEVICES)) {
    const topic = `tele/${index}/SENSOR`
    await becomes(() => central.all(`sites/7/${topic}`), sent)
    const { items } = await centre[0].get(`history?filter=sites/7/${topic}&limit=1000`)
    assert.equal(items.length, sent.length)
    assert.equal(items.at(-1).timestamp, (await site.get(`topics/${topic}?view=record`)).timestamp)
  }
  return `${DEVICES * sent.length} readings, ${sent.length} commands`
})
process.exit()
