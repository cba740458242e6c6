// Devices write into PostgreSQL through a sink of three nodes. They go on during an outage of the server, and after it.

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'

import { eventually, report, ticks } from '../support/check.mjs'
import { startCluster, untilUpgraded } from '../support/cluster.mjs'
import { directory, kill, launch, logTo } from '../support/sandbox.mjs'
import { Postgres } from './postgres.mjs'

const [DEVICES, RATE, OUTAGE] = Object.entries({ DEVICES: 5000, RATE: 5000, OUTAGE: 300 }).map(([name, value]) =>
  Number(process.env[name] ?? value),
)
const STEADY_S = Math.min(OUTAGE, 15)
const BATCH = 500

const postgres = await Postgres.create()
// The defaults of a machine with 2 GiB. A larger one has a larger cache, which the backlog fills when it is read.
const memory = [`--block-cache-bytes=${64 << 20}`, `--checkpoint-bytes=${64 << 20}`]
const nodes = await startCluster('plant', 3, undefined, [`--sync-ca=${postgres.ca}`, ...memory])
await untilUpgraded(nodes)
await nodes[0].ctl(
  `sink set archive bench/# --to postgres://banyan@localhost:${postgres.port}/iot --table readings --password-file pw`,
)

/** The seconds that `action` takes. @param {() => Promise<unknown>} action */
async function timed(action) {
  const start = performance.now()
  await action()
  return (performance.now() - start) / 1000
}

/** Rows a second of COPY, with rows that the sink has written. */
async function copyRate() {
  const rows = await postgres.sql(`COPY (SELECT * FROM readings LIMIT ${BATCH}) TO STDOUT`)
  const count = Math.min(RATE / 50, 100)
  writeFileSync(join(directory, 'copy.sql'), `COPY copied FROM STDIN;\n${rows}\n\\.\n`.repeat(count))
  await postgres.sql('DROP TABLE IF EXISTS copied; CREATE TABLE copied (LIKE readings)')
  return (count * BATCH) / (await timed(() => postgres.psql(['-f', 'copy.sql'])))
}

/** The items that the sink has sent, and all writes, as of its last report. */
async function counts() {
  const metrics = await (await fetch(`${nodes[0].url}/metrics`)).text()
  const sent = Number(/^banyan_sink_items_total\S* (\S+)/m.exec(metrics)?.[1])
  return { sent, written: (await nodes[0].get('changes?since=now')).revision, at: performance.now() / 1000 }
}

const addresses = nodes.map(({ ports }) => `127.0.0.1:${ports.mqtt}`).join()
const load = `write --addresses ${addresses} --connections ${DEVICES} --topics ${DEVICES} --inflight 1 --rate ${RATE} --documents`
const devices = launch('banyan-bench', [...load.split(' '), '--seconds', '3600'], logTo('devices'))
await eventually(async () => assert((await postgres.count('readings')) >= 3 * RATE))

const before = await counts()
await setTimeout(STEADY_S * 1000)
const steady = await counts()
report('writes of the devices, per second', [(steady.written - before.written) / (steady.at - before.at)])
report('rows / writes', [(steady.sent - before.sent) / (steady.written - before.written)])

await postgres.stop()
for await (const fifth of ticks(5, OUTAGE * 200)) {
  report(
    `memory of a node after ${fifth + 1}/5 of the outage, MiB`,
    nodes.map((node) => node.memory().now),
  )
}
console.log(await nodes[0].ctl('sink show archive'))
await postgres.start()
await nodes[0].ctl('sink run archive')
const behind = await counts()
const caughtUp = await eventually(
  async () => {
    const now = await counts()
    assert(now.written - now.sent < RATE)
    return now
  },
  120 + 2 * OUTAGE,
)
const rate = (caughtUp.sent - behind.sent) / (caughtUp.at - behind.at)
report('waiting messages', [behind.written - behind.sent])
report('time to catch up, s', [caughtUp.at - behind.at])
report('writes of the devices meanwhile, per second', [(caughtUp.written - behind.written) / (caughtUp.at - behind.at)])
report('rows meanwhile, per second', [rate])
report(
  'highest memory of a node, MiB',
  nodes.map((node) => node.memory().peak),
)

const copyRates = []
while (copyRates.length < 3) copyRates.push(await copyRate())
report('rows of COPY beside the devices, per second', copyRates)
report(
  'rows while catching up / COPY',
  copyRates.map((other) => rate / other),
)
await kill(devices)
assert.equal((await nodes[0].get('sinks/archive')).gap, null)
assert.equal(await postgres.count('readings GROUP BY revision, ordinal HAVING count(*) > 1 LIMIT 1'), 0)
process.exit()
