// A job of Banyan pushes to and pulls from `pouchdb-server`.

import { startCluster } from '../support/cluster.mjs'
import { exchange } from './support/exchange.mjs'
import { Link } from './support/link.mjs'
import { startPouchServer } from './support/pouchdb-server.mjs'

const [[node], server] = await Promise.all([startCluster('a', 1), startPouchServer()])
const link = await Link.open([Number(new URL(server.url).port)])

async function pause() {
  await node.ctl('sync job pause other')
  // A paused job runs on for a moment.
  link.cut()
}

async function resume() {
  link.heal()
  await node.ctl('sync job resume other')
}

await node.ctl('sync set home')
await node.ctl(`sync job set other --database home --remote http://127.0.0.1:${link.port}/home`)
await pause()
await exchange(node, server, { pause, resume })
process.exit()
