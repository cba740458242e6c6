// Many writers at a high rate for longer than receipts last, while leaders are killed. Needs a release build.

import assert from 'node:assert/strict'

import { connect } from '../../clients/js/src/index.js'
import { becomes, PATIENCE_MS, range, report, ticks } from '../support/check.mjs'
import { leaderOf } from '../support/cluster.mjs'
import { call } from '../support/http.mjs'
import { startNodes } from './support/nodes.mjs'

const WRITERS = Number(process.env.WRITERS ?? 1000)
const RATE = Number(process.env.RATE ?? 10_000)
const DURATION_S = Number(process.env.DURATION ?? 900)
const TICKS_PER_S = 20
/** Messages that a writer sends at once. */
const BURST = 5
/** Of 15 steps. One leader lasts long enough between them to drop old receipts. */
const KILL_AFTER = [1, 13]

const nodes = await startNodes('writers', 3)
const writers = range(WRITERS).map(() =>
  connect(
    nodes.map(({ ports }) => `127.0.0.1:${ports.mqtt}`),
    { timeout: PATIENCE_MS },
  ),
)
await becomes(() => writers.every(({ state }) => state === 'online'), true)
// From here on, each writer has a receipt.
await Promise.all(writers.map((writer, index) => writer.put(`meters/${index}/0`, 0)))
const revisionNow = async () => (await nodes[0].get('topics?limit=1')).revision
const [first, start, total] = [await revisionNow(), performance.now(), RATE * DURATION_S]
/** For each revision, the number of writes that were answered with it. */
const answers = new Uint8Array(total)
let answered = 0

/** A refusal ends the program. */
async function write(number) {
  const index = Math.floor(number / BURST) % WRITERS
  const { revision } = await writers[index].put(`meters/${index}/${number % BURST}`, number)
  answers[revision - first - 1]++
  answered++
}

async function writeAll() {
  let number = 0
  for await (const tick of ticks(DURATION_S * TICKS_PER_S, 1000 / TICKS_PER_S)) {
    while (number < ((tick + 1) * RATE) / TICKS_PER_S) write(number++)
  }
  await becomes(() => answered, total)
  return (performance.now() - start) / 1000
}

async function watch() {
  for await (const tick of ticks(15, (DURATION_S * 1000) / 15)) {
    const leader = await leaderOf(nodes)
    const metrics = await call('GET', `${leader.url}/metrics`)
    const [receipts, bytes] = [/^banyan_receipts (\d+)/m, /^banyan_receipt_bytes (\d+)/m].map((line) =>
      Number(line.exec(metrics)[1]),
    )
    console.log(
      `${answered} writes; ${receipts} receipts of ${bytes} bytes; node ${leader.id} leads with ${leader.memory().now} MiB`,
    )
    assert.equal(receipts, WRITERS)
    if (KILL_AFTER.includes(tick)) await leader.kill().then(() => leader.start())
  }
}

const [seconds] = await Promise.all([writeAll(), watch()])
assert.equal((await revisionNow()) - first, total)
assert(answers.every((count) => count === 1))
console.log(`ok    ${total} writes took ${total} revisions, one each`)
report('seconds', [seconds])
process.exit()
