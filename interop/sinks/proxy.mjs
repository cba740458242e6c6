// Webhooks, a job and a key set through Squid. Only Squid has an address for the name of their host.

import assert from 'node:assert/strict'
import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'

import { Key } from '../providers/support/provider.mjs'
import { createAdmin } from '../support/admin.mjs'
import { becomes, eventually, range, step } from '../support/check.mjs'
import { startCluster, untilUpgraded } from '../support/cluster.mjs'
import { call } from '../support/http.mjs'
import { directory, freePort, launch, logTo, run } from '../support/sandbox.mjs'

/** @import { RequestListener } from 'node:http' */

const HOST = 'receiver.test'
const PASSWORD = 'p@ss/word'
const [httpPort, httpsPort, openPort, guardedPort, refusingPort, absentPort] = await Promise.all(range(6).map(freePort))
const [plainUrl, secureUrl] = [`http://${HOST}:${httpPort}`, `https://${HOST}:${httpsPort}`]

for (const command of ['ca ours', 'ca theirs', `server ours receiver --host ${HOST} --host localhost --host ${hostname()}`])
  await run('banyanctl', ['cert', ...command.split(' ')])
const signingKey = new Key()
/** @type {Set<string>} */
const received = new Set()
/** @type {(...both: Parameters<RequestListener>) => Promise<void>} */
async function receive(request, response) {
  assert.equal(request.headers['proxy-authorization'], undefined)
  if (request.url === '/keys') return void response.end(JSON.stringify({ keys: [signingKey.jwk] }))
  for (const { topic } of JSON.parse(await text(request))) received.add(topic)
  response.writeHead(204).end()
}
const [cert, key] = ['crt', 'key'].map((kind) => readFileSync(join(directory, `ours/receiver.${kind}`)))
await once(createServer(receive).listen(httpPort, '127.0.0.1'), 'listening')
await once(createSecureServer({ cert, key }, receive).listen(httpsPort, '127.0.0.1'), 'listening')

// As root, Squid changes to another user, which must read these files.
await run('chmod', ['a+x', directory])
const files = {
  hosts: `127.0.0.1 ${HOST}`,
  users: `ana:${await run('openssl', ['passwd', '-5', PASSWORD])}`,
  'squid.conf': `
    http_port 127.0.0.1:${openPort} name=open
    http_port 127.0.0.1:${guardedPort} name=guarded
    http_port 127.0.0.1:${refusingPort}
    hosts_file ${directory}/hosts
    auth_param basic program /usr/lib/squid/basic_ncsa_auth ${directory}/users
    acl receiver dstdomain -n ${HOST}
    acl open myportname open
    acl guarded myportname guarded
    acl known proxy_auth REQUIRED
    http_access deny !receiver
    http_access allow open
    http_access deny guarded !known
    http_access allow guarded
    http_access deny all
    cache deny all
    visible_hostname proxy.test
    pid_filename none
    access_log none
    cache_log /dev/null
    pinger_enable off
    shutdown_lifetime 0 seconds`,
}
for (const [name, content] of Object.entries(files)) writeFileSync(join(directory, name), `${content}\n`)
const squid = launch('squid', ['-N', '-d1', '-n', `banyan${process.pid}`, '-f', join(directory, 'squid.conf')], logTo('squid'))
await eventually(() => fetch(`http://127.0.0.1:${refusingPort}`))

const [node] = await startCluster('plant', 1)
await untilUpgraded([node])

/** @param {Record<string, string>} variables */
async function restartWith(variables) {
  await node.kill()
  node.variables = { no_proxy: 'none.test', ...variables }
  await node.start()
}

/** @type {(port: number, login?: string) => Record<string, string>} */
const both = (port, login = '') => ({
  http_proxy: `http://${login}127.0.0.1:${port}`,
  https_proxy: `http://${login}127.0.0.1:${port}`,
})
const LOGIN = `ana:${encodeURIComponent(PASSWORD)}@`
let sinkCount = 0

/** @type {(url: string, error?: RegExp, ca?: string) => Promise<void>} */
async function deliver(url, error, ca = 'ours') {
  const name = `hook${sinkCount++}`
  const trust = url.startsWith('https') && ca ? ` --ca-file ${ca}/ca.crt` : ''
  const adding = node.ctl(`sink set ${name} ${name} --to ${url}/hook${trust}${url === plainUrl ? ' --proxy' : ''}`)
  if (error) {
    const { stderr } = await adding.then(
      () => assert.fail(`${url} was reached`),
      (cause) => cause,
    )
    assert.match(stderr, error)
    return assert.doesNotMatch(stderr, /p@ss|p%40ss|typo/)
  }
  await adding
  await node.ctl(`put ${name} 1`)
  await becomes(() => received.has(name), true)
  await node.ctl(`sink delete ${name} --yes`)
}

await step('an HTTPS webhook needs the CA of its certificate', async () => {
  await deliver(`https://localhost:${httpsPort}`)
  for (const ca of ['theirs', '']) await deliver(`https://localhost:${httpsPort}`, /no trusted authority.*--ca-file/, ca)
  await deliver(`https://127.0.0.1:${httpsPort}`, /does not name this host/)
})

/** The error of a direct connection. */
const DIRECT = /^(?!.*proxy).*cannot connect/s
const NO_PROXY = /has no proxy for this host/
/** @type {[string, Record<string, string>, RegExp?, RegExp?][]} the environment, and the errors of HTTP with --proxy and of HTTPS */
const CASES = [
  ['a proxy', both(openPort)],
  ['a proxy with a password', both(guardedPort, LOGIN)],
  ['a wrong password', both(guardedPort, 'ana:typo@'), /407.*`http_proxy`/, /407.*`https_proxy`/],
  ['a missing password', both(guardedPort), /407.*`http_proxy`/, /407.*`https_proxy`/],
  ['a proxy that refuses', both(refusingPort), /403.*`http_proxy`/, /403.*`https_proxy`/],
  ['a proxy that does not run', both(absentPort, LOGIN), /refused.*`http_proxy`/, /refused.*`https_proxy`/],
  ['HTTPS_PROXY alone', { HTTPS_PROXY: `127.0.0.1:${openPort}` }, NO_PROXY],
  ['no_proxy', { ...both(openPort), no_proxy: 'other.test,.test' }, NO_PROXY, DIRECT],
]
for (const [name, variables, plainError, secureError] of CASES) {
  await step(`webhooks with ${name}`, async () => {
    await restartWith(variables)
    await deliver(plainUrl, plainError)
    await deliver(secureUrl, secureError)
    await deliver(`http://localhost:${httpPort}`)
    if (!secureError) await deliver(secureUrl, /no trusted authority/, 'theirs')
  })
}

await step('if the proxy refuses or does not run, plain HTTP works, and HTTPS does not bypass it', async () => {
  const { address } = await lookup(hostname(), 4)
  const [plain, secure] = await Promise.all([freePort(), freePort()])
  await once(createServer(receive).listen(plain, address), 'listening')
  await once(createSecureServer({ cert, key }, receive).listen(secure, address), 'listening')
  for (const port of [refusingPort, absentPort]) {
    await restartWith(both(port))
    await deliver(`http://${hostname()}:${plain}`)
    await deliver(`https://${hostname()}:${secure}`, /`https_proxy`.*no_proxy/)
  }
})

await step('a job through a proxy', async () => {
  const [remote] = await startCluster('remote', 1)
  await restartWith(both(guardedPort, LOGIN))
  for (const side of [node, remote]) await side.ctl('sync set home')
  await call('PUT', `${remote.home}/lamp`, { on: true })
  await node.ctl(`sync job set remote --database home --remote http://${HOST}:${remote.ports.http}/couch/home --proxy`)
  await becomes(async () => (await call('GET', `${node.home}/lamp`)).on, true)
})

await step('a key set through a proxy', async () => {
  await restartWith({ ...both(guardedPort, LOGIN), SSL_CERT_FILE: join(directory, 'ours/ca.crt') })
  await createAdmin([node], 'correct horse')
  await node.ctl(`issuer set ours --issuer ${secureUrl} --audience banyan --keys-url ${secureUrl}/keys`)
  await eventually(() => node.ctl(`issuer check ${signingKey.sign({ iss: secureUrl, aud: 'banyan' })}`))
})

// After SIGKILL it would leave its shared memory behind.
squid.kill()
await once(squid, 'exit')
process.exit()
