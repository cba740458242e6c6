// Clients of three nodes behind the proxy that the argument names. They connect from different loopback addresses.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { request } from 'node:https'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'

import mqtt from 'mqtt'

import { browser, closePages, dialog, enter, openPage, press, row, see } from '../console/support/browser.mjs'
import { becomes, eventually, PATIENCE_MS, range, step } from '../support/check.mjs'
import { startCluster, untilUpgraded } from '../support/cluster.mjs'
import { directory, freePort, run } from '../support/sandbox.mjs'
import { startProxy } from './programs.mjs'

/** @import { IncomingMessage } from 'node:http' */
/** @typedef {import('node:https').RequestOptions & { json?: unknown }} Options */

const [OFFICE, OUTSIDE] = ['127.0.0.21', '127.0.0.22']
const PASSWORD = 'seven-quiet-herons-wade'
/** @type {Record<string, string>[]} */
const CLAIMS = [{}, { 'X-Forwarded-For': OFFICE }, { Forwarded: `for=${OFFICE}` }]

process.chdir(directory)
await run('banyanctl', ['cert', 'ca', directory])
await run('banyanctl', ['cert', 'server', directory, 'db', '--host=localhost'])
writeFileSync('db.pem', `${readFileSync('db.crt')}${readFileSync('db.key')}`)
const tls = { ca: readFileSync('ca.crt'), family: 4 }

const nodes = await startCluster('node', 3, undefined, ['--trusted-proxies=127.0.0.1'])
await untilUpgraded(nodes)
const port = await freePort()
const base = `https://localhost:${port}/banyan/`
startProxy(process.argv[2], port, nodes)

/** @type {(path: string, options?: Options) => Promise<IncomingMessage>} */
async function open(path, { json, ...options } = {}) {
  const method = json === undefined ? 'GET' : 'PUT'
  const sent = request(base + path, { ...tls, method, signal: AbortSignal.timeout(PATIENCE_MS), ...options })
  return (await once(sent.end(JSON.stringify(json)), 'response'))[0]
}

/** @type {(path: string, options?: Options) => Promise<number | undefined>} */
const status = async (path, options) => (await open(path, options)).resume().statusCode

/** @type {(path: string, options?: Options) => Promise<any>} */
async function ok(path, options) {
  const response = await open(path, options)
  const body = await text(response)
  assert(Number(response.statusCode) < 300, `${path}: ${response.statusCode} ${body}`)
  return JSON.parse(body)
}

/** @type {(command: string) => Promise<string>} */
const ctl = (command) => run('banyanctl', [`--endpoint=${base}`, '--ca=ca.crt', ...command.split(' ')])

/** @type {(options: Options) => Promise<import('mqtt').MqttClient>} */
const connect = (options) =>
  mqtt.connectAsync(`${base.replace('https', 'wss')}mqtt`, {
    protocolVersion: 5,
    reconnectPeriod: 0,
    username: 'office',
    password: PASSWORD,
    wsOptions: { ...tls, localAddress: options.localAddress, headers: /** @type {Record<string, string>} */ (options.headers) },
  })

await eventually(() => ok('health/ready'))

await step('topics and document ids arrive unchanged', async () => {
  await ctl('put /x//../y odd')
  assert.equal((await nodes[0].ctl('get /x//../y')).trim(), 'odd')
  for (const topic of ['a//b', '/a', 'a/ä %?;']) {
    await ok(`v1/topics/${topic.split('/').map(encodeURIComponent).join('/')}`, { json: 1 })
    assert.equal(await nodes[0].get(`topics?topic=${encodeURIComponent(topic)}`), '1')
  }
  await ctl('sync set home')
  assert.equal((await ok('couch/home/a%2Fb', { json: {} })).id, 'a/b')
})

await step('banyanctl imports a large value, and exports several pages', async () => {
  writeFileSync('in.csv', ['id,n', `large,${'x'.repeat(3 << 20)}`, ...range(2500).map((id) => `${id},x`)].join('\n'))
  assert.match(await ctl('import in.csv --topic=rows/{id}'), /^2,501 imported/)
  assert.match(await ctl('export out.ndjson --filter=rows/#'), /^2,501 exported/)
})

await step('a feed is not buffered', async () => {
  const feed = await open('v1/changes?feed=continuous&since=now&filter=lamp')
  await ctl('put lamp on')
  for await (const line of createInterface(feed)) if (line.includes('"lamp"')) return void feed.destroy()
  assert.fail('the feed has ended')
})

await step('a network admits only its clients, over HTTP and WebSocket', async () => {
  const [auth, user] = [`admin:${PASSWORD}`, { roles: ['admin'], password: PASSWORD }]
  await ok('v1/security/users/admin', { json: user })
  await ok('v1/security/users/office', { auth, json: { ...user, networks: [OFFICE] } })
  for (const { url } of nodes) await becomes(async () => (await fetch(`${url}/v1/topics/lamp`)).status, 401)
  for (const headers of CLAIMS) {
    assert.equal(await status('v1/topics/lamp', { auth: `office:${PASSWORD}`, localAddress: OUTSIDE, headers }), 401)
    await assert.rejects(connect({ localAddress: OUTSIDE, headers }), { code: 0x86 })
  }
  const office = { localAddress: OFFICE, headers: { 'X-Forwarded-For': OUTSIDE, Forwarded: `for=${OUTSIDE}` } }
  assert.equal(await status('v1/topics/lamp', { auth: `office:${PASSWORD}`, ...office }), 200)
  const client = await connect(office)
  await client.publishAsync('lamp', 'off', { qos: 1, retain: true })
  await client.endAsync()
})

await step('wrong passwords lock out only their address', async () => {
  /** @type {(localAddress: string, password: string) => Promise<number | undefined>} */
  const login = (localAddress, password) => status('v1/topics/lamp', { auth: `admin:${password}`, localAddress })
  // Each node counts for itself.
  for (let attempt = 0, locked = 0; locked < 20; attempt++) {
    assert(attempt < 200, 'no lockout')
    locked = (await login(OUTSIDE, `wrong-${attempt}`)) === 429 ? locked + 1 : 0
  }
  assert.deepEqual([await login(OFFICE, 'mistyped'), await login(OFFICE, PASSWORD)], [401, 200])
})

await step('the console signs in and edits, with all requests beneath the path', async () => {
  const page = await openPage(`${base}#/topics/lamp`, { ignoreHTTPSErrors: true })
  /** @type {string[]} */
  const others = []
  page.on('request', (sent) => sent.url().startsWith(base) || sent.url().endsWith('/health/ready') || others.push(sent.url()))
  await page.reload()
  await enter(dialog(page), { User: 'admin', Password: PASSWORD }, 'Sign in')
  await press(page, 'Edit')
  await enter(dialog(page), { Payload: 'by proxy' }, 'Save')
  await see(row(page, 'lamp'), 'by proxy')
  await closePages()
  assert.deepEqual(others, [])
})

await step('requests avoid a lost node', async () => {
  await nodes[0].kill()
  await eventually(async () => {
    for (const json of range(9)) await ok('v1/topics/lamp', { auth: `admin:${PASSWORD}`, json })
  })
})

await browser.close()
process.exit()
