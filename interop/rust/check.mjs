// Runs examples/rust against three nodes: node check.mjs PROGRAM

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { createInterface } from 'node:readline'

import { createAdmin } from '../support/admin.mjs'
import { becomes, eventually, step } from '../support/check.mjs'
import { startCluster, untilUpgraded } from '../support/cluster.mjs'
import { call } from '../support/http.mjs'
import { freePort, launch } from '../support/sandbox.mjs'

/** @param {number[]} ports */
function startStock(ports) {
  const addresses = ports.map((port) => `127.0.0.1:${port}`)
  const child = launch(process.argv[2], addresses, 'pipe')
  assert(child.stdin && child.stdout && child.stderr)
  const stock = { child, input: child.stdin, copy: /** @type {unknown} */ (null), log: /** @type {string[]} */ ([]) }
  createInterface(child.stdout).on('line', (line) => (stock.copy = JSON.parse(line)))
  createInterface(child.stderr).on('line', (line) => stock.log.push(line))
  return stock
}

/** @type {(stock: { log: string[] }, pattern: RegExp) => string[]} */
const logged = (stock, pattern) => stock.log.filter((line) => pattern.test(line))

/**
 * Forwards connections to `target`. While it is muted, it discards the node's packets.
 *
 * @param {number} target
 */
async function startRelay(target) {
  const relay = { port: await freePort(), isMuted: false }
  const server = createServer((client) => {
    const node = connect(target, '127.0.0.1')
    client.pipe(node)
    node.on('data', (/** @type {Uint8Array} */ bytes) => relay.isMuted || client.write(bytes))
    client.on('error', () => node.destroy())
    node.on('error', () => client.destroy()).on('close', () => client.destroy())
  })
  await once(server.listen(relay.port, '127.0.0.1'), 'listening')
  return relay
}

const nodes = await startCluster('rust', 3)
await untilUpgraded(nodes)
const [first, second, third] = nodes
const ports = nodes.map((node) => node.ports.mqtt)
/** @type {(method: string, item: string, value?: unknown) => Promise<any>} */
const atThird = (method, item, value) => call(method, `${third.url}/v1/topics/stock/${item}`, value)

/** @param {{ copy: unknown }} stock */
async function equalsTheCluster(stock) {
  /** @type {{ items: { topic: string, json: unknown }[] }} */
  const { items } = await eventually(() => third.get('topics?filter=stock/%23'))
  await becomes(() => stock.copy, Object.fromEntries(items.map(({ topic, json }) => [topic, json])))
}

for (const item of ['nails', 'nuts', 'screws']) await atThird('PUT', item, { count: 5, shelf: item })
const relay = await startRelay(ports[0])
const stock = startStock([relay.port, ports[1], ports[2]])

await step('the copy loads, follows values and ignores events', async () => {
  await equalsTheCluster(stock)
  await call('POST', `${third.url}/v1/publish`, { topic: 'stock/bell', json: 'ring' })
  await atThird('PUT', 'pins', { count: 1 })
  await equalsTheCluster(stock)
})

await step('each order starts from the result of the one before', async () => {
  stock.input.write('nuts 10\nnuts -12\nnuts -4\nnuts/# 1\n')
  await becomes(() => stock.log.map((line) => line.split(' ')[0]), ['written:', 'written:', 'refused:', '`nuts/#'])
  assert.deepEqual(await atThird('GET', 'nuts'), { count: 3, shelf: 'nuts' })
})

await step('after a killed node, the copy resumes and an unanswered write counts once', async () => {
  relay.isMuted = true
  stock.input.write('bolts 7\n')
  await becomes(() => atThird('GET', 'bolts'), { count: 7 })
  await atThird('DELETE', 'nails')
  await first.kill()
  await becomes(() => logged(stock, /^written: stock\/bolts/), ['written: stock/bolts = {"count":7}'])
  assert.deepEqual(await atThird('GET', 'bolts'), { count: 7 })
  // The third is the last change before the cut, which the position does not include.
  assert.match(logged(stock, /^resumed/)[0], /: 3 changes$/)
  await equalsTheCluster(stock)
  relay.isMuted = false
  await first.start()
})

await step('two programs lose no update, through a killed node', async () => {
  const rival = startStock([ports[2], ports[0], ports[1]])
  await equalsTheCluster(rival)
  const washers = /^written: stock\/washers/
  for (const { input } of [stock, rival]) input.write('washers 1\n'.repeat(200))
  await eventually(() => assert(logged(stock, washers).length + logged(rival, washers).length >= 20))
  await second.kill()
  await becomes(() => [stock, rival].map((each) => logged(each, washers).length), [200, 200])
  assert.deepEqual(await atThird('GET', 'washers'), { count: 400 })
  for (const each of [stock, rival]) await equalsTheCluster(each)
  rival.input.end()
  await becomes(() => rival.child.exitCode, 0)
  await second.start()
})

await step('after a reset, the copy is replaced', async () => {
  stock.child.kill('SIGSTOP')
  await Promise.all(nodes.map((node) => node.kill()))
  await Promise.all(nodes.map((node) => node.start()))
  await atThird('DELETE', 'screws')
  // A change of the rules ends all positions.
  await createAdmin([third], 'correct horse battery')
  await third.ctl('security observe')
  stock.child.kill('SIGCONT')
  await equalsTheCluster(stock)
  assert.equal(logged(stock, /must be loaded again/).length, 1)
})

process.exit()
