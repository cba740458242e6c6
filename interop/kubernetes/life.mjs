// The life of a cluster in Kubernetes, by the commands of the manual and under writes.

import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

import { becomes, eventually, range, step } from '../support/check.mjs'
import { directory } from '../support/sandbox.mjs'
import { Clients, SERVICE } from './support/clients.mjs'
import { api, CORE, startControlPlane } from './support/control-plane.mjs'
import { nodes, runKubelet } from './support/kubelet.mjs'
import { commands, shell } from './support/manual.mjs'
import { startNetwork } from './support/network.mjs'
import { send } from './support/request.mjs'
import { folderOfClaim } from './support/volumes.mjs'

const DEVICES = 900

/** @param {number} ordinal */
const addressOf = (ordinal) => nodes.get(`banyan-${ordinal}`)?.address ?? assert.fail(`pod ${ordinal} does not run`)
/** @param {string} values */
const upgrade = (values) => shell(`helm upgrade banyan ops/helm/banyan -f banyan.yaml --set ${values}`)
/** @param {string} heading */
const follow = (heading) => shell(commands(heading).join(''))
/** @param {number} pods */
const podsBecome = (pods) => becomes(() => nodes.size, pods)
/** @type {(ordinal: number, reason: RegExp) => Promise<void>} */
const waitsBecause = (ordinal, reason) =>
  eventually(() => assert.rejects(clients.get(addressOf(ordinal), '/health/ready'), reason))

/**
 * Waits until `count` pods are ready and are the only members, all of them voters. Returns their ids.
 *
 * @type {(count: number) => Promise<number[]>}
 */
const voters = (count) =>
  eventually(async () => {
    /** @type {{ members: any[] }} */
    const { members } = JSON.parse(await clients.get(addressOf(0), '/v1/cluster'))
    assert.equal(members.length, count)
    assert.ok(members.every(({ role, digest }) => role !== 'learner' && digest))
    assert.equal([...nodes.values()].filter((node) => node.isReady).length, count)
    return members.map(({ id }) => id)
  }, 120)

/** @type {(name: string, action: () => Promise<string | void>) => Promise<void>} */
const underWrites = (name, action) => step(name, async () => [await action(), await clients.verify()].filter(Boolean).join('; '))

await step('the control plane starts', async () => {
  await startNetwork()
  await startControlPlane()
  void runKubelet()
})

await step('three pods found a cluster, with keys from Secrets, and refuse anonymous clients', async () => {
  await follow('Install')
  await eventually(() => follow('Connect'))
  const anonymous = { rejectUnauthorized: false }
  await assert.rejects(send(`https://${SERVICE}:8443/v1/topics`, anonymous), { status: 401 })
  assert.match(await send(`https://${SERVICE}:8443/console/`, anonymous), /<title>/)
})

const clients = new Clients(await shell('printf %s "$BANYAN_TOKEN"'))
const [scaleUp, scaleDown] = commands('Scale')

await underWrites('3 to 5 and back, without a restart', async () => {
  const addresses = range(3).map(addressOf)
  await shell(scaleUp)
  assert.deepEqual(await voters(5), [1, 2, 3, 4, 5])
  await assert.rejects(upgrade('replicas=2'), /are no quorum/)
  await assert.rejects(upgrade('replicas=3,image.tag=other'), /change only replicas/)
  await shell(scaleDown)
  await podsBecome(3)
  assert.deepEqual(await voters(3), [1, 2, 3])
  assert.deepEqual(range(3).map(addressOf), addresses)
})

await underWrites('back to 5, with one old volume and one new', async () => {
  await shell('kubectl delete pvc data-banyan-4')
  await shell(scaleUp)
  assert.deepEqual(await voters(5), [1, 2, 3, 6, 7])
  assert.notDeepEqual(readdirSync(join(await folderOfClaim('data-banyan-3'), 'data/removed-1/log')), [])
})

await underWrites('members leave before their pods stop', async () => {
  await upgrade('replicas=5,members=3')
  for (const ordinal of [3, 4]) await waitsBecause(ordinal, /not in the list/)
  await shell(scaleDown)
  await podsBecome(3)
  assert.deepEqual(await voters(3), [1, 2, 3])
})

await underWrites('a pod with an empty volume replaces its former self', async () => {
  await follow('Replace a lost volume')
  await becomes(() => voters(3), [1, 3, 8])
})

await underWrites('a rolling restart', async () => {
  const before = range(3).map(addressOf)
  await eventually(() => shell('banyanctl health'))
  await follow('Upgrade')
  assert.deepEqual(await voters(3), [1, 3, 8])
  assert.ok(range(3).every((ordinal) => !before.includes(addressOf(ordinal))))
})

await underWrites(`an evicted pod hands ${DEVICES} devices over, and only the one that stays away causes a will`, async () => {
  /** @type {number[]} */
  const closedAt = []
  const devices = []
  for (const number of range(DEVICES)) {
    const device = clients.connect(addressOf(0), {
      clientId: `device-${number}`,
      protocolVersion: number % 2 ? 4 : 5,
      clean: number % 3 > 0,
      reconnectPeriod: number === DEVICES - 1 ? 0 : 3000,
      will: { topic: `wills/${number}`, payload: 'gone', retain: true },
    })
    await new Promise((resolve) => device.once('connect', resolve))
    devices.push(device.once('close', () => closedAt.push(Date.now())))
  }
  /** @param {string} name */
  const evict = (name) =>
    api('POST', `${CORE}/pods/${name}/eviction`, { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name } })
  await evict('banyan-0')
  await assert.rejects(evict('banyan-1'), /disruption budget/)
  await becomes(() => clients.topics(addressOf(1), 'wills'), [`wills/${DEVICES - 1}`], 90)
  assert.equal(devices.filter((device) => device.connected).length, DEVICES - 1)
  const spreadMs = closedAt[DEVICES - 1] - closedAt[0]
  assert.ok(spreadMs > 1500, `at 500 a second, ${spreadMs} ms are too short`)
  await Promise.all(devices.map((device) => device.endAsync(!device.connected)))
  await voters(3)
  return `closed over ${spreadMs} ms`
})

await underWrites('two of three volumes are lost: no pod is ready until the third is recovered', async () => {
  // After a linearizable read, the survivor has all of these.
  const safe = clients.acknowledged.length
  await clients.get(addressOf(2), '/v1/topics?limit=1')
  await shell('kubectl delete pvc data-banyan-{0,1} --wait=false; kubectl delete pod banyan-{0,1} --force')
  for (const ordinal of [0, 1]) await waitsBecause(ordinal, /no quorum to admit it; its data is at banyan-2/)
  await becomes(() => [...nodes.values()].map((node) => node.isReady), [false, false, false])
  await assert.rejects(upgrade('stopped=true,recover.pod=banyan-2'), /pods are still running/)
  const last = clients.acknowledged.splice(safe)
  await follow('Recover from the loss of a majority')
  await voters(3)
  const found = await clients.topics(addressOf(0), 'written')
  return `${last.filter((topic) => found.includes(topic)).length} of the last ${last.length} writes had reached it`
})

await underWrites('a backup is restored into new volumes', async () => {
  const saved = clients.acknowledged.length
  await follow('Back up')
  const log = readdirSync(directory).find((name) => name.startsWith('first-backup')) ?? assert.fail()
  const NAME = /banyan-\d+-\d+\.snapshot/
  const [file] = NAME.exec(readFileSync(join(directory, log), 'utf8')) ?? assert.fail()
  const [stop, ...restore] = commands('Restore')
  await shell(stop)
  const later = clients.acknowledged.splice(saved)
  await shell(restore.join('').replace(NAME, file))
  await voters(3)
  await assert.rejects(clients.get(addressOf(0), `/v1/topics/${later.at(-1)}`), { status: 404 })
})

await step('ready nodes have always belonged to one cluster', async () => {
  assert.ok(clients.comparisons > 100)
  return `${clients.comparisons} comparisons`
})
process.exit()
