// Queries and views beyond the shared scenarios: a killed node, failures that a real node rarely has, and the other interfaces.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:net'

import packets from 'mqtt-packet'

import { connect } from '../../clients/js/src/index.js'
import { useQuery, useView } from '../../clients/js/src/vue.js'
// The same Vue as that of the library.
import { effectScope, ref, watch } from '../../node_modules/vue/index.mjs'
import { becomes, eventually, PATIENCE_MS, range, step } from '../support/check.mjs'
import { freePort, run } from '../support/sandbox.mjs'
import { KINDS, python, startClient } from './support/clients.mjs'
import { asAdmin, enforce, PASSWORD, setRules, startNodes } from './support/nodes.mjs'

const nodes = await startNodes('questions', 3)
await enforce(nodes[0])
await setRules(nodes[0], 'customer', ['allow read fleet/berlin/#'], true)
const login = { username: 'customer', password: PASSWORD, timeout: PATIENCE_MS }
const clients = await Promise.all(KINDS.map((kind) => startClient(kind, nodes)))
const inAll = (action) => Promise.all(clients.map(action))
/** The first node is killed. */
const admin = (...request) => asAdmin(nodes[1], ...request)
const address = `127.0.0.1:${nodes[1].ports.mqtt}`
const charge = (batteries) =>
  admin('POST', 'transactions', {
    then: Object.entries(batteries).map(([root, battery]) => ({ put: { topic: `fleet/${root}/state`, json: { battery } } })),
  })
const topicsOf = ({ rows }) => rows.map(({ topic }) => topic.split('/')[2])

async function check(title, action) {
  if (title.includes(process.env.ONLY ?? '')) await step(title, action)
}

await admin('PUT', 'views/batteries', { filter: 'fleet/+/+/state', where: '$.battery < 20', key: '$.battery' })
const LOW = { where: '$.state.battery < 20', orderBy: '$.state.battery' }

await check('after a killed node, results are stale and then current', async () => {
  await charge({ 'berlin/a': 5, 'berlin/b': 9, 'paris/c': 1 })
  const shown = (call) => Promise.all(['q', 'v'].map((name) => call('result', name).then((one) => [one.state, ...topicsOf(one)])))
  await inAll(async ({ call, relay, urls }) => {
    relay.nodes = [nodes[0]]
    await call('connect', urls, login)
    await call('query', 'q', 'fleet/+/+', LOW)
    await call('view', 'v', 'batteries')
    await becomes(() => shown(call), Array(2).fill(['live', 'a', 'b']))
  })
  await nodes[0].kill()
  await eventually(() => charge({ 'berlin/a': 50, 'berlin/d': 10 }))
  await inAll(async ({ call, relay }) => {
    await becomes(() => shown(call), Array(2).fill(['stale', 'a', 'b']))
    relay.nodes = nodes
    await becomes(() => shown(call), Array(2).fill(['live', 'b', 'd']))
    for (const name of ['q', 'v']) assert.deepEqual((await call('results', name)).map(topicsOf), [[...'ab'], [...'bd']])
    await call('close')
  })
  await nodes[0].start()
})

await check('during transactions and cuts, each result is whole, and the last one equals that of HTTP', async () => {
  const batteries = range(12).map(() => 50)
  const write = (indexes) => charge(Object.fromEntries(indexes.map((index) => [`berlin/r${index}`, batteries[index]])))
  await write(range(12))
  const where = "match(topic[2], 'r[0-9]+')"
  await inAll(async ({ call, urls }) => {
    await call('connect', urls, login)
    await call('query', 'all', 'fleet/+/+', { where, orderBy: '$.state.battery' })
    await call('query', 'top', 'fleet/+/+', { where, orderBy: '$.state.battery', order: 'desc', limit: 4 })
    await call('query', 'groups', 'fleet/+/+', { where, groupBy: '$.state.battery', total: '$.state.battery' })
    await call('ready', 'all')
  })
  // Each transaction moves charge between three devices, so the sum stays.
  for (const round of range(100)) {
    const [from, to, other] = [round % 12, (round * 5 + 1) % 12, (round * round + 7) % 12]
    batteries[from] -= 2 * (round % 3)
    for (const index of [to, other]) batteries[index] += round % 3
    await write([...new Set([from, to, other])])
    if (round % 40 === 30) await inAll(({ relay }) => relay.cut())
  }
  const query = new URLSearchParams({ filter: 'fleet/berlin/+', where, order_by: '$.state.battery', order: 'desc', limit: 4 })
  const { items } = await admin('GET', `objects?${query}`)
  const sum = (numbers) => numbers.reduce((one, other) => one + other, 0)
  await inAll(async ({ call }) => {
    await becomes(
      async () => (await call('result', 'top')).rows.map(({ topic, value }) => [topic, value]),
      items.map(({ topic, json }) => [topic, json]),
    )
    let last = 0
    for (const { rows, revision } of await call('results', 'all')) {
      const shown = rows.map(({ value }) => value.state.battery)
      assert.deepEqual([shown, sum(shown), revision > last], [shown.toSorted((one, other) => one - other), 600, true])
      last = revision
    }
    for (const { groups } of await call('results', 'groups')) assert.equal(sum(groups.map((group) => group.sum)), 600)
    await call('close')
  })
  await charge(Object.fromEntries(range(12).map((index) => [`berlin/r${index}`, 50])))
})

await check('a connection has at most 100 queries, and a closed one makes room at once', () =>
  inAll(async ({ call, attempt, urls }) => {
    await call('connect', urls, login)
    for (const index of range(101)) await call('query', `q${index}`, 'fleet/berlin/none')
    await call('ready', 'q99')
    assert.match((await attempt('ready', 'q100')).message, /100/)
    for (const count of [1, 1, 20]) {
      await call('retype', 'q0', 'fleet/berlin/none', {}, count)
      await call('ready', 'q0')
    }
    await call('sync', 'q1')
    await call('end', 'q0')
    assert.equal(await call('object', 'fleet/berlin/none'), null)
    await call('close')
  }).then(() => {}),
)

await check('blocking Python, also after a fork', async () => {
  await charge({ 'berlin/a': 5, 'berlin/b': 9, 'berlin/d': 50 })
  const program = `import os
from banyan_live.blocking import connect
with connect("${address}", username="admin", password="${PASSWORD}") as db:
    print(db.object("fleet/berlin/a").value, db.query_once("fleet/berlin/+", where="$.state.battery < 9").count)
    with db.query("fleet/berlin/+", where="$.state.battery < :n", params={"n": 20}) as low, db.view("batteries", filter="fleet/berlin/#") as view:
        print(low.state, [row.topic for row in low.rows], [row.key for row in view.rows])
        changes = low.changes()
        db.patch("fleet/berlin/e/state", {"battery": 1}, create=True)
        print(next(changes).count, flush=True)
        if not os.fork():
            db.delete("fleet/berlin/e/state")
            low.sync()
            print(low.count, flush=True)
            os._exit(0)
        os.wait()
        view.sync()
        print(view.count)`
  const expected = "{'state': {'battery': 5}} 1\nlive ['fleet/berlin/a', 'fleet/berlin/b'] [5, 9]\n3\n2\n2\n"
  assert.equal(await run(python[0], [...python.slice(1), '-c', program]), expected)
})

await check('Vue follows its arguments, and closes with its scope', async () => {
  await charge({ 'berlin/a': 5, 'berlin/b': 9, 'berlin/d': 50 })
  const [db, limit, scope, opened] = [connect(address, login), ref(20), effectScope(), []]
  const watched = { query: (...given) => opened[opened.push(db.query(...given)) - 1] }
  const options = () => ({ where: '$.state.battery < :limit', params: { limit: limit.value } })
  const [low, view] = scope.run(() => [useQuery(watched, 'fleet/+/+', options), useView(db, 'batteries')])
  await becomes(() => [low.value, view.value].map(topicsOf), [[...'ab'], [...'ab']])
  limit.value = 6
  await becomes(() => topicsOf(low.value), ['a'])
  await charge({ 'berlin/b': 1 })
  await becomes(() => [low.value, view.value].map(topicsOf), [[...'ab'], [...'ba']])
  scope.stop()
  assert.deepEqual(
    opened.map(({ state }) => state),
    ['closed', 'closed'],
  )
  await db.close()
})

await check('Vue keeps the rows as stale, unless the shape changes or the query fails', async () => {
  await charge({ 'berlin/a': 5, 'berlin/b': 9, 'berlin/d': 50 })
  const [db, filter, options, scope, shown] = [connect(address, login), ref('fleet/+/+'), ref(LOW), effectScope(), []]
  const low = scope.run(() => useQuery(db, filter, options))
  const note = (reading) => shown.push(`${reading.state} ${topicsOf(reading)}${reading.after ? ' more' : ''}`)
  scope.run(() => watch(low, note, { flush: 'sync' }))
  const shows = (...expected) => becomes(() => [...new Set(shown)], expected).then(() => (shown.length = 0))
  await shows('live a,b')
  options.value = { ...LOW, limit: 1 }
  await shows('stale a,b', 'live a more')
  options.value = { ...LOW, limit: 1, after: low.value.after }
  await shows('stale a', 'live b')
  options.value = { where: '<' }
  await shows('stale b', 'closed ')
  options.value = LOW
  await shows('loading ', 'live a,b')
  options.value = { ...LOW, select: ['$.state'] }
  await shows('loading ', 'live a,b')
  filter.value = 'fleet/berlin/b'
  await shows('loading ', 'live b')
  scope.stop()
  await db.close()
})

/** A false node. `answer` gets the number of each SUBSCRIBE, and returns the code and reason of its SUBACK, and the messages. */
async function withFalseNode(title, answer, action, options) {
  await check(`false node: ${title}`, async () => {
    await inAll(async ({ kind, call, attempt }) => {
      // It has no WebSocket.
      if (kind === 'chromium' || process.env.WEBSOCKET) return
      const [port, subscribed, active] = [await freePort(), [], new Set()]
      const server = createServer((socket) => {
        const send = (packet) => socket.write(packets.generate(packet, { protocolVersion: 5 }))
        const parser = packets
          .parser({ protocolVersion: 5 })
          .on('packet', ({ cmd, messageId, subscriptions, unsubscriptions }) => {
            const userProperties = { cluster: '1', time: '1', 'sequence-window': '32' }
            const properties = { userProperties, responseInformation: '$db/reply/1' }
            if (cmd === 'connect') send({ cmd: 'connack', reasonCode: 0, properties })
            if (cmd === 'unsubscribe') active.delete(unsubscriptions[0]) && send({ cmd: 'unsuback', messageId, granted: [0] })
            if (cmd !== 'subscribe') return
            const [{ topic }] = subscriptions
            const { code = 0, reasonString = 'none', messages = [] } = answer(subscribed.push(topic))
            active.add(topic)
            send({ cmd: 'suback', messageId, granted: [code], properties: { reasonString } })
            for (const message of messages) send({ cmd: 'publish', topic, payload: JSON.stringify(message) })
          })
        socket.on('data', (bytes) => parser.parse(bytes)).on('error', () => {})
      })
      await once(server.listen(port, '127.0.0.1'), 'listening')
      await call('connect', [`127.0.0.1:${port}`], { timeout: PATIENCE_MS, ...options })
      await becomes(() => call('state'), 'online')
      await call('query', 'q', 'fleet/+/+')
      await action({ call, attempt, active })
      await call('close')
      server.close()
    })
  })
}

const first = (name) => ({
  revision: 1,
  reset: true,
  count: 1,
  removed: [],
  items: [{ topic: `fleet/berlin/${name}`, index: 0, json: 1 }],
})
const failure = (status) => ({ error: { status, detail: `failure ${status}` } })

await withFalseNode(
  'temporary failures leave the rows stale',
  (number) =>
    [
      { messages: [first('a'), failure(429), first('late')] },
      { messages: [failure(503)] },
      { code: 0x83, reasonString: 'no quorum' },
    ][number - 1] ?? { messages: [first('b')] },
  async ({ call, active }) => {
    await becomes(async () => topicsOf(await call('result', 'q')), ['b'])
    assert.deepEqual(await call('states', 'q'), ['live', 'stale', 'live'])
    assert.deepEqual((await call('results', 'q')).map(topicsOf), [['a'], ['b']])
    assert.match(String(await call('reports', 'warning')), /failure 429.*failure 503/)
    assert.match((await call('reports', 'disconnect'))[0].reason, /no quorum/)
    await call('end', 'q')
    // The subscription of the ended connection remains.
    await becomes(() => active.size, 1)
  },
)
await withFalseNode(
  'a first pass that lacks time is repeated',
  (number) => ({ messages: [number < 4 ? failure(429) : first('a')] }),
  async ({ call, active }) => {
    await call('ready', 'q')
    assert.deepEqual(await call('states', 'q'), ['live'])
    assert.deepEqual([(await call('reports', 'warning')).length, await call('reports', 'disconnect'), active.size], [3, [], 1])
  },
)
await withFalseNode(
  'a query stays open while its first pass lacks time',
  () => ({ messages: [failure(429)] }),
  async ({ call, attempt }) => {
    const { error, message } = await attempt('ready', 'q')
    assert.match(`${error} ${message}`, /Unavailable.*failure 429/)
    assert.equal((await call('result', 'q')).state, 'loading')
  },
  { timeout: 1500 },
)
await withFalseNode(
  'sync takes no result of an earlier SUBSCRIBE, and calls share the next one',
  (number) => ({ messages: [number === 4 ? failure(429) : first(number)] }),
  async ({ call, active }) => {
    await call('ready', 'q')
    await call('together', ...Array(10).fill(['sync', 'q']))
    assert.deepEqual([topicsOf(await call('result', 'q')), await call('states', 'q')], [['3'], ['live']])
    await call('sync', 'q')
    assert.deepEqual([topicsOf(await call('result', 'q')), await call('states', 'q'), active.size], [['5'], ['stale', 'live'], 1])
  },
)
const sim = (digit, index) => ({ key: JSON.rawJSON(`894902000012345678${digit}`), index, count: 1 })
const groupsAt = (revision, fields) => ({ revision, count: 1, removed: [], items: [], ...fields })
await withFalseNode(
  'groups of long integers stay apart',
  () => ({
    messages: [
      groupsAt(1, { reset: true, groups: [sim(1, 0), sim(2, 1), sim(3, 2)] }),
      groupsAt(2, { removed_groups: [sim(2).key] }),
    ],
  }),
  async ({ call }) => {
    const keys = async () => (await call('result', 'q')).groups.map(({ key }) => key.$integer)
    await becomes(keys, ['8949020000123456781', '8949020000123456783'])
  },
)
for (const [title, answer, expected] of [
  ['a refused filter', { code: 0x87, reasonString: 'why' }, /NotAllowed.*why/],
  ['a final 0x83', { code: 0x83, reasonString: 'query-invalid: why' }, /Refused.*why/],
  ['a missing right', { messages: [failure(403)] }, /NotAllowed.*failure 403/],
]) {
  await withFalseNode(
    title,
    () => answer,
    async ({ attempt, active }) => {
      const { error, message } = await attempt('ready', 'q')
      assert.match(`${error} ${message}`, expected)
      await becomes(() => active.size, 0)
    },
  )
}
await withFalseNode(
  'a long scan does not end the connection',
  () => ({}),
  async ({ call, attempt }) => {
    assert.match((await attempt('ready', 'q')).message, /not finished the scan/)
    assert.deepEqual(await call('reports', 'disconnect'), [])
  },
  { timeout: 6000 },
)
process.exit()
