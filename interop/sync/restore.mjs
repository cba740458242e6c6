// After a restore, PouchDB returns what the backup lacks, and the jobs of the copy stay paused.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'

import { range, step } from '../support/check.mjs'
import { equalDigests, startCluster } from '../support/cluster.mjs'
import { Link } from './support/link.mjs'
import { publish } from './support/mosquitto.mjs'
import { LIVE, edit, equalContents, openLocal, openRemote, withPhoto } from './support/pouch.mjs'

const [[original], [partner]] = await Promise.all([startCluster('original', 1), startCluster('partner', 1)])
const [clientLink, jobLink] = [await Link.open([original.ports.http]), await Link.open([partner.ports.http])]
const local = openLocal('client')
for (const node of [original, partner]) await node.ctl('sync set home')
const firstSync = local.sync(clientLink.home, LIVE)
const inSync = () => equalContents([local, openRemote(clientLink.home)])

await step('backup of a cluster with a client and a job', async () => {
  await original.ctl(`sync job set partner --database home --remote ${jobLink.home}`)
  await local.bulkDocs(range(20).map((n) => ({ _id: `before/${n}`, ...withPhoto(randomBytes(1000)) })))
  await publish(original, 'home/lamp', { on: false })
  await inSync()
  await original.ctl('snapshot save backup')
})

await step('more changes, then the cluster is lost', async () => {
  await local.bulkDocs(range(20).map((n) => ({ _id: `after/${n}`, ...withPhoto(randomBytes(1000)) })))
  await edit(local, 'before/0', { edited: true })
  await local.remove(await local.get('before/1'))
  await publish(original, 'home/lamp', { on: true })
  await inSync()
  await equalDigests([original, partner])
  await original.kill()
})

jobLink.requests = []
const [copy] = await startCluster('copy', 1, 'backup')

await step('the next sync of the client returns these changes to the copy', async () => {
  await assert.rejects(copy.get('topics/home/after/0'), /404/)
  clientLink.targets = [copy.ports.http]
  // PouchDB compares checkpoints only at the start and after an error. A push that was idle during the outage has had no error.
  firstSync.cancel()
  local.sync(clientLink.home, LIVE)
  await inSync()
  await equalDigests([copy, partner])
  assert.equal(await copy.get('topics/home/lamp'), '{"on":true}')
})

await step('the job of the copy is paused until it is resumed', async () => {
  await publish(copy, 'home/lamp', { on: false })
  await inSync()
  assert.equal((await copy.get('sync/jobs/partner')).state, 'paused')
  assert.deepEqual(jobLink.requests, [])
  await copy.ctl('sync job resume partner')
  await equalDigests([copy, partner])
})

await step('a restore with --roll-back undoes the later deletion', async () => {
  const [rolledBack] = await startCluster('rolled-back', 1, 'backup --roll-back')
  await rolledBack.ctl('sync job resume partner')
  await equalDigests([rolledBack, partner])
  await partner.get('topics/home/before/1')
  assert.equal(await partner.get('topics/home/after/0'), '{}')
})
process.exit()
