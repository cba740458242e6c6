// A job of Banyan pushes to and pulls from `pouchdb-server`.

import { becomes } from './support/check.mjs'
import { startCluster } from './support/cluster.mjs'
import { exchange } from './support/exchange.mjs'
import { startPouchServer } from './support/pouchdb-server.mjs'

const [[node], server] = await Promise.all([startCluster('a', 1), startPouchServer()])

async function pause() {
  await node.ctl('sync job pause other')
  await becomes(async () => (await node.get('sync/jobs/other')).state, 'paused')
}

await node.ctl('sync create home')
await node.ctl(`sync job add other --database home --remote ${server.home}`)
await pause()
await exchange(node, server, { pause, resume: () => node.ctl('sync job resume other') })
process.exit()
