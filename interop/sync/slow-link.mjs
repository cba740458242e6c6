// A job over a slow link with losses and outages: the time until changes arrive, and their bytes including checkpoints.

import { randomBytes } from 'node:crypto'

import { becomes, range, step, ticks } from '../support/check.mjs'
import { equalDigests, startCluster } from '../support/cluster.mjs'
import { call } from '../support/http.mjs'
import { Link } from './support/link.mjs'
import { subscriberLog } from './support/mosquitto.mjs'
import { edit, openRemote, withPhoto } from './support/pouch.mjs'
import { meter, silence } from './support/traffic.mjs'

/** @import { Node } from '../support/cluster.mjs' */

// Longer than the interval of checkpoints.
const SILENCE_S = 7

const nodes = (await Promise.all([startCluster('ship', 1), startCluster('shore', 1)])).flat()
const [ship, shore] = nodes
const link = await Link.open([shore.ports.http], { roundTripMs: 300, bitsPerSecond: 256_000, loss: 0.01 })
const logs = await Promise.all(nodes.map((node) => subscriberLog(node, 'home/#')))
let written = 0

/**
 * Writes 100 bytes, 32 of them random digits, to each of `count` new topics.
 *
 * @type {(node: Node, count: number) => Promise<void>}
 */
async function write(node, count) {
  const reading = () => ({ kind: 'temperature', unit: 'celsius', state: 'running', trace: randomBytes(16).toString('hex') })
  for (let left = count; left > 0; left -= 50) {
    await Promise.all(range(Math.min(left, 50)).map(() => call('PUT', `${node.url}/v1/topics/home/sensors/${written++}`, reading())))
  }
}

/** @type {(name: string, change: () => Promise<unknown>) => Promise<void>} */
const measure = (name, change) =>
  step(name, async () => {
    const traffic = meter([link])
    await change()
    const start = Date.now()
    await becomes(() => logs.map((log) => log.length), [written, written], 400)
    const delay = Date.now() - start
    await silence([link], SILENCE_S)
    return `arrived after ${delay} ms; ${traffic()}`
  })

for (const node of nodes) await node.ctl('sync set home')
await measure('the job starts', () => ship.ctl(`sync job set shore --database home --remote ${link.home}`))
await step('an idle minute', () => silence([link], 60))

for (const [direction, node] of Object.entries({ push: ship, pull: shore })) {
  await measure(`${direction} 1 change`, () => write(node, 1))
  await measure(`${direction} 1,000 changes`, () => write(node, 1000))
}
await measure('a photo of 3 MiB each way', async () => {
  for (const node of nodes) await edit(openRemote(node.home), `photos/${written++}`, withPhoto(randomBytes(3 << 20)))
})
for (const outage of /** @type {const} */ (['cut', 'mute'])) {
  await measure(`400 changes in 40 s while the link is ${outage}`, async () => {
    link[outage]()
    for await (const tick of ticks(40, 1000)) await write(nodes[tick % 2], 10)
    link.heal()
  })
}
await equalDigests(nodes)
process.exit()
