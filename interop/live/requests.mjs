// Requests while workers and the leader are killed: each is handled at least once, and ends with its answer or a named error.

import assert from 'node:assert/strict'
import { createInterface } from 'node:readline'

import { becomes, eventually, range, step } from '../support/check.mjs'
import { leaderOf } from '../support/cluster.mjs'
import { kill, launch } from '../support/sandbox.mjs'
import { KINDS, python, root, startClient } from './support/clients.mjs'
import { startNodes } from './support/nodes.mjs'

const COUNT = Number(process.env.REQUESTS ?? 10_000)
const AT_ONCE = 50
const nodes = await startNodes('requests', 3)
const addresses = JSON.stringify(nodes.map(({ ports }) => `127.0.0.1:${ports.mqtt}`))

// Each prints a request at the end of its handler.
const WORKERS = {
  node: (session) => [
    ...['node', '--input-type=module', '--eval'],
    `import { connect } from '${root}clients/js/src/index.js'
    const handle = ({ value }) => new Promise((resolve) => process.stdout.write(value + '\\n', () => resolve(value + 1)))
    await connect(${addresses}).serve('cmd/+', handle, { group: 'all', session: '${session}' }).ready
    console.log('ready')`,
  ],
  python: (session) => [
    ...[...python, '-c'],
    `import os
from banyan_live.blocking import connect
def handle(message):
    os.write(1, b"%d\\n" % message.value)
    return message.value + 1
service = connect(*${addresses}).serve("cmd/+", handle, group="all", session="${session}")
os.write(1, b"ready\\n")
service.wait()`,
  ],
}

const handled = []

function startWorker(kind, index) {
  const [program, ...parameters] = WORKERS[kind](`worker-${index}`)
  const worker = launch(program, parameters, ['ignore', 'pipe', 'inherit'])
  return new Promise((resolve) =>
    createInterface(worker.stdout).on('line', (line) => (line === 'ready' ? resolve(worker) : handled.push(line))),
  )
}

const workers = await Promise.all(['node', 'python', 'node', 'python'].map(startWorker))
const [unsent, outcomes] = [range(COUNT), {}]

async function ask(kind) {
  const { call, urls } = await startClient(kind, nodes)
  await call('connect', urls, {})
  while (unsent.length) {
    const numbers = unsent.splice(0, AT_ONCE)
    const results = await call('together', ...numbers.map((number) => ['request', `cmd/${number % 20}`, number]))
    for (const [index, { error, value }] of results.entries()) {
      assert(error === 'NoAnswer' || value === numbers[index] + 1, `${kind}: ${JSON.stringify(results[index])}`)
      outcomes[error ?? 'answers'] = (outcomes[error ?? 'answers'] ?? 0) + 1
    }
  }
}

async function disturb() {
  const faults = [() => kill(workers[0]), async () => (await leaderOf(nodes)).kill(), () => kill(workers[1])]
  for (const [index, fault] of faults.entries()) {
    await eventually(() => assert(handled.length > (COUNT * (index + 1)) / 5), 300)
    await fault()
  }
  assert(unsent.length, 'the requests have ended before the faults')
}

await step(`${COUNT} requests`, async () => {
  await Promise.all([disturb(), ...KINDS.map(ask)])
  await becomes(() => new Set(handled).size, COUNT)
  return JSON.stringify({ ...outcomes, repeated: handled.length - COUNT })
})
process.exit()
