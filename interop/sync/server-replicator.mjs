// The replicator of `pouchdb-server` pushes to and pulls from `/couch`.

import { startCluster } from '../support/cluster.mjs'
import { call } from '../support/http.mjs'
import { exchange } from './support/exchange.mjs'
import { Link } from './support/link.mjs'
import { startPouchServer } from './support/pouchdb-server.mjs'

const [[node], server] = await Promise.all([startCluster('a', 1), startPouchServer()])
await node.ctl('sync set home')
const link = await Link.open([node.ports.http])
link.cut()

const options = { continuous: true, retry: true }
await call('PUT', `${server.url}/_replicator/push`, { source: 'home', target: link.home, ...options })
await call('PUT', `${server.url}/_replicator/pull`, { source: link.home, target: 'home', ...options })
await exchange(node, server, { pause: async () => link.cut(), resume: async () => link.heal() })
process.exit()
