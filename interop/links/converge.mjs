// After an interruption, Banyan and a Mosquitto without persistence have equal values.

import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'

import { becomes, eventually, step } from '../support/check.mjs'
import { startCluster, untilUpgraded } from '../support/cluster.mjs'
import { directory, run } from '../support/sandbox.mjs'
import { Mosquitto } from './support.mjs'

const far = await Mosquitto.create('allow_anonymous true')
const [node] = await startCluster('site', 1)
await untilUpgraded([node])

const address = ['-h', '127.0.0.1', '-p', String(far.port)]
/** @type {(topic: string, payload: string) => Promise<unknown>} */
const retain = (topic, payload) => run('mosquitto_pub', [...address, '-r', '-t', topic, '-m', payload])
/** @param {string} topic */
const there = async (topic) =>
  (await run('bash', ['-c', `mosquitto_sub ${address.join(' ')} -t ${topic} -C 1 -W 1 || true`])).trim()
/** @param {string} topic */
const here = async (topic) => (await node.get(`topics/${topic}?view=record`)).payload

await step('a source gets a value of QoS 0 that it has missed, and names a deleted one', async () => {
  for (const topic of ['in/missed', 'in/edited', 'in/deleted']) await retain(topic, 'old')
  await node.ctl(`source set in in/# --from ${far.url}`)
  await becomes(async () => (await node.get('sources/in')).received, 3)
  await node.ctl('source pause in')
  await eventually(async () => assert.equal((await node.get('sources/in')).state, 'paused'))
  await node.ctl('put in/edited local')
  await retain('in/missed', 'new')
  await retain('in/deleted', '')
  await node.ctl('source run in')
  await becomes(() => here('in/missed'), 'new')
  await eventually(async () => assert.match((await node.get('sources/in')).gap.reason, /`in\/deleted` again/))
  assert.equal(await here('in/edited'), 'local')
  assert.equal((await node.get('sources/in')).received, 4)
})

await step('a sink with --state fills a broker that has lost its values', async () => {
  await node.ctl('put out/1 kept')
  await node.ctl('put out/2 deleted')
  await node.ctl(`sink set out out/# --state --to ${far.url}`)
  await becomes(() => there('out/2'), 'deleted')
  await far.stop()
  await far.start()
  await becomes(() => there('out/1'), 'kept')
})

await step('a new pass sends the deletions that the former one owes', async () => {
  await becomes(() => there('out/2'), 'deleted')
  await node.ctl('sink pause out')
  await node.ctl('delete out/2')
  await node.ctl('sink run out --from-start')
  await becomes(() => there('out/2'), '')
})

await step('values that cross each other on the way end equal', async () => {
  await node.ctl(`source set both both/# --from ${far.url}`)
  await node.ctl(`sink set both both/# --to ${far.url}`)
  await node.ctl('sink pause both')
  await node.ctl('put both/1 ours')
  await retain('both/1', 'theirs')
  await becomes(() => here('both/1'), 'theirs')
  await node.ctl('sink run both')
  await becomes(async () => [await here('both/1'), await there('both/1')], ['ours', 'ours'])
})

await step('another Banyan gets the values again only after a start, and they have no second effect', async () => {
  const [centre] = await startCluster('centre', 1)
  await untilUpgraded([centre])
  const record = () => centre.get('topics/up/1?view=record')
  const resent = async () => (await node.get('sinks/up')).resent
  await node.ctl('put up/1 before')
  await node.ctl(`sink set up up/# --resend-values --to mqtt://127.0.0.1:${centre.ports.mqtt}`)
  await becomes(resent, 1)
  const { revision } = await record()
  await node.ctl('sink run up')
  await node.ctl('put up/2 after')
  await becomes(async () => (await node.get('sinks/up')).counts.delivered, 1)
  await centre.kill()
  await centre.start()
  await becomes(resent, 3)
  assert.equal((await record()).revision, revision)

  await centre.kill()
  rmSync(join(directory, centre.name), { recursive: true })
  await centre.start()
  await becomes(async () => (await record()).payload, 'before')
  await becomes(resent, 5)
})
process.exit()
