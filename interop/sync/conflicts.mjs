// A page edits a lamp offline while its device publishes. `PouchDB.sync` links a second cluster.

import { becomes, step } from '../support/check.mjs'
import { equalDigests, startCluster } from '../support/cluster.mjs'
import { openLamps } from './support/lamps-page.mjs'
import { publish, subscriberLog } from './support/mosquitto.mjs'
import { LIVE, openRemote } from './support/pouch.mjs'

/** @import { Node } from '../support/cluster.mjs' */

const TOPIC = 'home/kitchen/lamp'

const [[first, pageNode, deviceNode], [second]] = await Promise.all([startCluster('a', 3), startCluster('b', 1)])
const clusters = [first, second]
const logs = await Promise.all(clusters.map((node) => subscriberLog(node, TOPIC)))
openRemote(first.home).sync(openRemote(second.home), LIVE)
const { lamp, setOnline } = await openLamps(pageNode)
const kitchen = lamp('kitchen lamp')

/** @type {object[]} */
const updates = []

/**
 * Expects exactly one more message at the subscribers of both clusters.
 *
 * @param {number} brightness
 */
async function subscribersReceive(brightness) {
  updates.push({ on: true, brightness })
  await becomes(() => logs, [updates, updates])
}

/** @param {number} brightness */
async function deviceWrites(brightness) {
  await publish(deviceNode, TOPIC, { on: true, brightness })
  await subscribersReceive(brightness)
}

/** @type {(node: Node) => Promise<{rev: string, made_by: string, state: string, payload: string}[]>} */
const branches = async (node) => (await node.get('sync/conflicts?json=false')).items[0]?.branches ?? []

/** @param {string[]} expected */
async function clustersList(...expected) {
  /** @param {Node} node */
  const listed = async (node) => (await branches(node)).map(({ made_by, payload, state }) => `${made_by} ${JSON.parse(payload).brightness} ${state}`)
  await becomes(() => Promise.all(clusters.map(listed)), [expected, expected])
  await equalDigests(clusters)
}

await step('two edits win against one value', async () => {
  await deviceWrites(10)
  await kitchen.shows('On, 10 %')
  await setOnline(false)
  await kitchen.dim(21)
  await kitchen.dim(22)
  await deviceWrites(30)
  await setOnline(true)
  await kitchen.shows('On, 22 %', 'On, 22 %', 'On, 30 %')
  await clustersList('edit 22 wins', 'value 30 live')
  await subscribersReceive(22)
})

await step('the page keeps the value', async () => {
  await kitchen.keep('On, 30 %')
  await kitchen.shows('On, 30 %')
  await clustersList()
  await subscribersReceive(30)
})

await step('one edit loses against two values, and subscribers do not receive it', async () => {
  await setOnline(false)
  await kitchen.dim(44)
  await deviceWrites(50)
  await deviceWrites(60)
  await setOnline(true)
  await kitchen.shows('On, 60 %', 'On, 60 %', 'On, 44 %')
  await clustersList('value 60 wins', 'edit 44 live')
})

await step('the next value closes the edit, which stays listed', async () => {
  await deviceWrites(70)
  await kitchen.shows('On, 70 %')
  await clustersList('value 70 wins', 'edit 44 lost')
  return `\n${await first.ctl('sync conflicts home')}`
})

await step('banyanctl restores the lost edit', async () => {
  const [, lost] = await branches(first)
  await first.ctl(`sync resolve ${TOPIC} ${lost.rev.slice(0, 10)}`)
  await kitchen.shows('On, 44 %')
  await subscribersReceive(44)
  await clustersList()
  await deviceWrites(80)
  return `both subscribers received ${JSON.stringify(logs[0])}`
})
process.exit()
