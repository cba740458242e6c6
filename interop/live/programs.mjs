// The libraries where programs run: on full disks and slow links, with short tokens, beside stock clients,
// and in crowded or forked processes.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { createServer as createTcpServer } from 'node:net'
import { json } from 'node:stream/consumers'

import packets from 'mqtt-packet'

import { connect } from '../../clients/js/src/index.js'
import { becomes, eventually, PATIENCE_MS, range, step, ticks, withLifetime } from '../support/check.mjs'
import { directory, freePort, launch, logTo, run } from '../support/sandbox.mjs'
import { KINDS, newPage, python, root, serve, startClient } from './support/clients.mjs'
import { asAdmin, enforce, PASSWORD, startNodes, stockClient } from './support/nodes.mjs'
import { throttle } from './support/throttle.mjs'

const [node] = await startNodes('programs', 1)
await enforce(node)
const [address, login] = [`127.0.0.1:${node.ports.mqtt}`, { username: 'admin', password: PASSWORD }]
const clients = await Promise.all(KINDS.map((kind) => startClient(kind, [node])))
const inAll = (action) => Promise.all(clients.map(action))
const db = connect(address, login)
const inPython = (options = '') => `from banyan_live.blocking import connect
db = connect("${address}", username="admin", password="${PASSWORD}", ${options})`

async function check(title, action) {
  if (title.includes(process.env.ONLY ?? '')) await step(title, action)
}

await check('a queued write outlasts full disks', async () => {
  await node.kill()
  node.flags = ['--disk-free-min-bytes=1024 GiB', '--disk-free-min-percent=100']
  await node.start()
  await inAll(async ({ kind, call, attempt, urls }) => {
    await call('connect', urls, login)
    await becomes(async () => (await attempt('put', 'probe', 1)).error, 'Refused')
    await call('queue.put', `full/${kind}`, 1)
    await eventually(async () => assert.match(String(await call('reports', 'warning')), /wait for room/))
  })
  await node.kill()
  node.flags = []
  await node.start()
  await inAll(async ({ kind, call }) => {
    await call('queue.flushed')
    assert.equal((await call('get', `full/${kind}`)).value, 1)
    await call('close')
  })
})

await check('no event is missed over three expiries of a token', () =>
  withLifetime(async (seconds) => {
    const create = (expires_s) => asAdmin(node, 'POST', 'security/me/token', { expires_s })
    const firstExpiry = Date.now() + seconds * 1000
    const tokens = (await Promise.all([seconds, 2 * seconds, 3 * seconds, 3600].map(create))).map(({ token }) => token)
    await inAll(async ({ call, attempt, urls }) => {
      await call('connect', urls, { password: { $inTurn: tokens } })
      await attempt('events', 'e', 'ticks')
      await attempt('ready', 'e')
    })
    if (Date.now() > firstExpiry - (seconds * 1000) / 2) return inAll(({ call }) => call('close')).then(() => false)
    let [count, hasExpired] = [0, false]
    const witness = await stockClient(node, { username: '', password: tokens[2] })
    witness.on('close', () => (hasExpired = true))
    for await (const tick of ticks((3000 * seconds + PATIENCE_MS) / 20, 20)) {
      await db.publish('ticks', tick)
      count++
      if (hasExpired) break
    }
    assert(hasExpired)
    await inAll(async ({ call }) => {
      await call('ready', 'e')
      assert.deepEqual(
        await call('read', 'e'),
        range(count).map((tick) => ['ticks', tick]),
      )
      assert.deepEqual(await call('reports', 'disconnect'), [])
      await call('close')
    })
  }),
)

await check('stock clients ask and answer', async () => {
  const stock = await stockClient(node)
  stock.on('message', (_, payload, { properties: { responseTopic, correlationData } }) => {
    stock.publish(responseTopic, `${payload}!`, { properties: { correlationData } })
  })
  await stock.subscribeAsync('stock')
  await inAll(async ({ kind, call, urls }) => {
    await call('connect', urls, login)
    assert.equal((await call('request', 'stock', kind)).value, `${kind}!`)
    await call('serve', 's', kind, { group: 'all' })
    const request = `-h 127.0.0.1 -p ${node.ports.mqtt} -u admin -t ${kind} -e replies/${kind} -m [1] -D publish correlation-data 42 -F %D:%p`
    assert.equal(await run('mosquitto_rr', [...request.split(' '), '-P', PASSWORD]), '42:[1]\n')
    await call('close')
  })
})

await check('a blocking handler is retried, and a program ends during the pause of a retry', async () => {
  const inThreads = `import threading
${inPython()}
attempts, failed = [], threading.Event()
def handle(message):
    attempts.append(message.attempt)
    raise ValueError
db.on("error", lambda _: len(attempts) == 2 and failed.set())
service = db.serve("retried/python", handle)
db.publish("retried/python", 1)
failed.wait()
service.close()
print(attempts[:2])`
  assert.equal(await run(python[0], [...python.slice(1), '-c', inThreads]), '[1, 2]\n')
  const inNode = `import { connect } from '${root}clients/js/src/index.js'
    const db = connect('${address}', ${JSON.stringify(login)})
    const failed = new Promise((resolve) => db.on('error', resolve))
    await db.serve('retried/node', () => Promise.reject()).ready
    await db.publish('retried/node', 1)
    await failed
    await db.close()
    console.log(process.getActiveResourcesInfo().includes('Timeout'))`
  assert.equal(await run('node', ['--input-type=module', '--eval', inNode]), 'false\n')
})

await check('JavaScript recognises text that was spread into an object', async () => {
  await asAdmin(node, 'POST', 'publish', { topic: 'sensor', payload: '{"temp":NaN}', retain: true })
  const change = (value) => ({ ...value, interval: 5 })
  await assert.rejects(db.update('sensor', change), /not JSON/)
  const warnings = []
  const stop = db.on('warning', (text) => warnings.push(text))
  await db.put('sensor', change((await db.get('sensor')).value)).finally(stop)
  assert.match(String(warnings), /spread/)
})

await check('a write is not sent again when the cluster may have discarded its answer', async () => {
  await inAll(async ({ kind, call, attempt }) => {
    // The false node has no WebSocket.
    if (kind === 'chromium' || process.env.WEBSOCKET) return
    for (const step of [
      ['publish', 'a', 1],
      ['transaction', { then: [] }],
    ]) {
      const [port, published] = [await freePort(), []]
      // It ends the connection at the first write, and then its clock is an hour later.
      const server = createTcpServer((socket) => {
        const userProperties = { cluster: '1', time: String(1 + 3600 * published.length), 'sequence-window': '32' }
        const connack = { cmd: 'connack', reasonCode: 0, properties: { userProperties, responseInformation: '$db/reply/1' } }
        const parser = packets.parser({ protocolVersion: 5 }).on('packet', ({ cmd, topic }) => {
          if (cmd === 'connect') socket.write(packets.generate(connack, { protocolVersion: 5 }))
          if (cmd === 'publish' && published.push(topic) === 1) socket.destroy()
        })
        socket.on('data', (bytes) => parser.parse(bytes)).on('error', () => {})
      })
      await once(server.listen(port, '127.0.0.1'), 'listening')
      await call('connect', [`127.0.0.1:${port}`], { timeout: PATIENCE_MS / 8 })
      const { error, message } = await attempt(...step)
      assert.equal(published.length, 1)
      assert.match(`${error} ${message}`, /OutcomeUnknown.*too long ago/)
      await call('close')
      server.close()
    }
  })
})

await check('Python connects with 1,100 open files', async () => {
  const program = `import os, resource
resource.setrlimit(resource.RLIMIT_NOFILE, (2048, 2048))
files = [open(os.devnull) for _ in range(1100)]
${inPython()}
print(db.put("files", 1).applied)`
  assert.equal(await run(python[0], [...python.slice(1), '-c', program]), 'True\n')
})

await check('the workers of gunicorn --preload have current copies, and send queued writes', async () => {
  const program = `import os
${inPython('store="web.db", client_id="web"')}
copy = db.live("setting")
def app(request, respond):
    db.queue.put(f"visits{request['PATH_INFO']}", 1)
    respond("200 OK", [])
    return [f"[{os.getpid()}, {copy['setting'].value}]".encode()]`
  writeFileSync(`${directory}/web.py`, program)
  await db.put('setting', 0)
  const host = `127.0.0.1:${await freePort()}`
  const server = launch(
    python[0],
    [...python.slice(1), '-m', 'gunicorn', '--preload', '-w2', `-b${host}`, 'web:app'],
    logTo('web'),
  )
  let visits = 0
  const byWorker = new Map()
  async function visit() {
    byWorker.set(...(await (await fetch(`http://${host}/${crypto.randomUUID()}`)).json()))
    visits++
  }
  await eventually(visit)
  await db.put('setting', 1)
  await becomes(() => Promise.all(range(4).map(visit)).then(() => [...byWorker.values()]), [1, 1])
  await becomes(async () => (await db.list('visits/#')).length, visits)
  server.kill()
  await once(server, 'exit')
  assert.doesNotMatch(readFileSync(`${directory}/web.log`, 'utf8'), /Traceback/)
})

let slowNodes

/** Runs `action` in each client, behind a link of `rate` bytes a second. */
async function behindThrottle(title, { rate, keepAlive = 2 }, action) {
  await check(`slow link: ${title}`, async () => {
    slowNodes ??= await startNodes('slow', 1)
    const results = await Promise.allSettled(
      clients.map(async ({ kind, call, addressOf, relay }) => {
        const proxy = await throttle(slowNodes[0].ports[relay.listener])
        await call('connect', [addressOf(proxy.port)], { keepAlive, timeout: PATIENCE_MS })
        await call('get', 'none')
        proxy.rate = rate
        // An action may leave queued writes behind.
        await action({ kind, call, proxy }).finally(() => call('close').catch(() => {}))
      }),
    )
    assert.deepEqual(
      results.flatMap(({ reason }) => reason?.message ?? []),
      [],
    )
  })
}

await behindThrottle('a copy loads a value that takes longer than the keep alive', { rate: 150_000 }, async ({ kind, call }) => {
  await fetch(`${slowNodes[0].url}/v1/topics/down/${kind}`, { method: 'PUT', body: 'x'.repeat(1_000_000) })
  await call('live', 'c', `down/${kind}`)
  await becomes(() => call('status', 'c').then(({ state }) => state), 'live')
  assert.deepEqual(await call('reports', 'disconnect'), [], kind)
})

await behindThrottle(
  'a value that the socket accepts bit by bit extends keep alive and timeout',
  { rate: 500_000, keepAlive: 4 },
  async ({ kind, call }) => {
    // A browser does not see the buffer of the system, which holds megabytes on loopback.
    if (kind === 'chromium') return
    await call('put', `up/${kind}`, { $length: 4_000_000 }, { timeout: 6000 })
    assert.deepEqual(await call('reports', 'disconnect'), [], kind)
  },
)

await behindThrottle(
  'a value that fits into the buffers gets more time on the next connection',
  { rate: 20_000 },
  async ({ kind, call }) => {
    await call('put', `up/${kind}`, { $length: 100_000 }, { timeout: 40_000 })
    await call('transaction', { then: [{ put: { topic: `up/${kind}`, payload: { $length: 100_000 } } }] }, { timeout: 40_000 })
  },
)

for (const [load, size] of Object.entries({ 'small writes': 1, 'large writes': 1_000_000 })) {
  await behindThrottle(`a dead link ends, despite ${load}`, { rate: 0 }, async ({ kind, call }) => {
    await eventually(async () => {
      await call('queue.put', `dead/${kind}/${crypto.randomUUID()}`, { $length: size })
      assert.match((await call('reports', 'disconnect'))[0]?.reason ?? '', /timeout/i)
    })
  })
}

await check('IndexedDB flushes the queue to the disk, and only the queue', async () => {
  const page = await newPage()
  const source = readFileSync(`${root}clients/js/src/store-indexeddb.js`)
  await page.goto(await serve((path) => (path === '/store.js' ? source : '')))
  const durabilities = await page.evaluate(async () => {
    const [{ prototype }, seen] = [globalThis.IDBDatabase, []]
    const { transaction } = prototype
    prototype.transaction = function (...given) {
      return seen[seen.push(transaction.apply(this, given)) - 1]
    }
    const store = await (await import('/store.js')).open('durability', '')
    for (const space of ['$queue', 'a/#']) await store.write(space, [['key', {}]])
    return seen.map(({ durability }) => durability)
  })
  assert.deepEqual(durabilities, ['strict', 'default'])
})

await check('a device that serves before it is connected outlasts its login service', async () => {
  let isDown = false
  const service = createServer(async (request, response) => {
    const { user, client_id } = await json(request)
    response.writeHead(isDown ? 500 : user === client_id ? 200 : 401).end('{}')
  })
  await once(service.listen(0, '127.0.0.1'), 'listening')
  await asAdmin(node, 'PUT', 'security/roles/van', { rules: ['allow read,write vans/#'] })
  await asAdmin(node, 'PUT', 'security/issuers/vans', {
    login_url: `http://127.0.0.1:${service.address().port}/`,
    login_secret: `whsec_${btoa('s'.repeat(32))}`,
    login_default: true,
    roles: ['van'],
  })
  const names = range(5).map((index) => `van-${index}`)
  for (const [index, username] of names.entries()) {
    const device = connect(address, { username, password: PASSWORD, mqtt: { clientId: username } })
    await Promise.all(range(1 + (index % 2)).map((number) => device.serve(`vans/${number}`, () => {}).ready))
    await device.close()
  }
  isDown = true
  for (const username of names) await (await stockClient(node, { username, clientId: username })).endAsync()
  await asAdmin(node, 'DELETE', 'security/issuers/vans')
})

await check('a second connection leaves the locks of a store', async () => {
  const store = `${directory}/locks.db`
  for (const index of range(2)) await connect(address, { ...login, store }).queue.put('locks', index)
  // The last user of a file removes its log. It recognises other users by their locks.
  await run('python3', ['-c', 'import sqlite3; db = sqlite3.connect("locks.db"); db.execute("PRAGMA table_list"); db.close()'])
  assert(statSync(`${store}-wal`).size)
})
process.exit()
