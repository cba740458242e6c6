// Devices that a real Mosquitto admits. After the move each connects, or the dry run has named it and it connects through the manual's proxy.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createConnection, createServer } from 'node:net'
import { userInfo } from 'node:os'
import { setTimeout } from 'node:timers/promises'

import mqtt from 'mqtt'

import { signIn } from '../support/admin.mjs'
import { eventually, step } from '../support/check.mjs'
import { createCluster } from '../support/cluster.mjs'
import { directory, env, freePort, kill, launch, logTo, run } from '../support/sandbox.mjs'

/** @typedef {import('mqtt').IClientOptions & import('node:tls').SecureContextOptions} Options */

const manual = readFileSync(new URL('../../docs/move/old-devices.md', import.meta.url), 'utf8')
/** @type {(language: string) => string} */
const block = (language) => new RegExp(`^\`\`\`${language}\n([^]*?)^\`\`\``, 'm').exec(manual)?.[1] ?? assert.fail(language)
/** @type {(command: string) => Promise<string>} */
const shell = (command) => run('bash', ['-ec', command])

process.chdir(directory)
// As Mosquitto's manual makes them: without extensions, OpenSSL 3.0 writes version 1.
await shell(`
  openssl req -x509 -newkey rsa:2048 -nodes -days 1 -subj /CN=ca -keyout ca.key -out ca.crt
  openssl req -x509 -newkey rsa:2048 -nodes -days 1 -subj /CN=modern -keyout foreign.key -out foreign.crt
  sign() {
    openssl req -newkey rsa:2048 -nodes -subj /CN=$2 -keyout $1.key -out $1.csr
    openssl x509 -req -in $1.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 1 -out $1.crt \${3:+-extfile <(echo $3)}
  }
  sign server localhost; sign old old; sign modern modern basicConstraints=CA:FALSE; sign marked marked basicConstraints=CA:TRUE
  cat server.crt server.key > server.pem`)
assert.match(
  await shell('openssl x509 -in old.crt -text'),
  /Version: 1 /,
  'this OpenSSL makes no certificates of version 1: use 3.0',
)
writeFileSync('admin', 'secret', { mode: 0o600 })

/** @type {(name: string) => Options} */
const certificate = (name) => ({ cert: readFileSync(`${name}.crt`), key: readFileSync(`${name}.key`) })

/** Relays one connection to `port`, and delays the client's second flight of TLS. */
async function slowRelay(/** @type {number} */ port) {
  const [server, own] = [createServer(), await freePort()]
  server.once('connection', async (client) => {
    const upstream = createConnection(port, '127.0.0.1').on('error', () => client.destroy())
    upstream.pipe(client.on('error', () => upstream.destroy()))
    upstream.write((await once(client, 'data'))[0])
    client.pause()
    await setTimeout(7000)
    client.pipe(upstream)
    server.close()
  })
  await once(server.listen(own, '127.0.0.1'), 'listening')
  return own
}

/**
 * Connects, and writes a topic that the user may write, but none that it may not.
 *
 * @type {(port: number, user: string, options: Options & { isSlow?: boolean }) => Promise<void>}
 */
async function works(port, user, { isSlow, ...options }) {
  const url = `${options.cert ? 'mqtts' : 'mqtt'}://localhost:${isSlow ? await slowRelay(port) : port}`
  const common = { ca: readFileSync('ca.crt'), family: 4, protocolVersion: /** @type {5} */ (5), reconnectPeriod: 0 }
  const client = await mqtt.connectAsync(url, { ...common, ...options }, false)
  await client.publishAsync(`devices/${user}`, 'on', { qos: 1 })
  await assert.rejects(client.publishAsync('devices/other', 'on', { qos: 1 }), /Not authorized/)
  await client.endAsync()
}

/** @type {(port: number, lines: string[], acl: string) => import('node:child_process').ChildProcess} */
function startMosquitto(port, lines, acl) {
  writeFileSync('acl', acl)
  writeFileSync(
    'mosquitto.conf',
    [`user ${userInfo().username}`, 'acl_file acl', `listener ${port} 127.0.0.1`, ...lines, ''].join('\n'),
  )
  return launch('mosquitto', ['-c', 'mosquitto.conf'], logTo('mosquitto'))
}

/** Starts a node with the settings of the dry run, and imports. Returns the node and the differences. */
async function move(/** @type {string} */ name, flags = '', moreSettings = '') {
  const command = `banyanctl import mosquitto mosquitto.conf ${flags}`
  const { settings, differences } = JSON.parse(await shell(`${command} --dry-run -o json`))
  const lines = Object.entries(settings).map(([setting, value]) => `${setting} = ${JSON.stringify(value)}\n`)
  writeFileSync('banyan.toml', lines.join('') + moreSettings)
  const [node] = await createCluster(name, 1, ['--config=banyan.toml', '--admin-password-file=admin'])
  await node.start()
  await signIn(node.url, 'secret')
  env.BANYAN_ENDPOINT = node.url
  await shell(command)
  return { node, named: JSON.stringify(differences) }
}

const modern = certificate('modern')
const tls12 = { ...modern, maxVersion: /** @type {const} */ ('TLSv1.2') }
/** @type {[name: string, user: string, options: Options & { isSlow?: boolean }, refusal?: RegExp][]} */
const DEVICES = [
  ['a certificate and its own name', 'modern', { ...modern, username: 'modern' }],
  ['a certificate and any login', 'modern', { ...modern, username: 'admin', password: 'public' }],
  ['a will outside the ACL', 'modern', { ...modern, will: { topic: 'devices/other', payload: Buffer.from('off') } }],
  ['a handshake of 7 s', 'modern', { ...modern, isSlow: true }],
  ['a certificate of version 1', 'old', certificate('old'), /X\.509 version 1/],
  ['a certificate marked as a CA', 'marked', certificate('marked'), /marked as (that of )?a CA/],
  ['a cipher with CBC', 'modern', { ...tls12, ciphers: 'ECDHE-RSA-AES128-SHA256' }, /CBC/],
  ['RSA key exchange', 'modern', { ...tls12, ciphers: 'AES128-GCM-SHA256' }, /RSA key exchange/],
]

const port = await freePort()
const TLS = [
  'cafile ca.crt',
  'certfile server.crt',
  'keyfile server.key',
  'require_certificate true',
  'use_identity_as_username true',
]
let mosquitto = startMosquitto(port, TLS, 'pattern devices/%u\ntopic $share/g/devices/#\nuser modern\nuser old\nuser marked\n')
await step('Mosquitto admits all devices', async () => {
  await eventually(() => works(port, 'modern', modern))
  for (const [, user, options] of DEVICES) await works(port, user, options)
  await kill(mosquitto)
})

const proxySettings = block('toml')
  .replace(/^mqtt = .*\n/m, '')
  .replace('10.0.0.9', '127.0.0.1')
const { node, named } = await move('tls', '', proxySettings)
const proxyPort = await freePort()
const proxy = block('text')
  .replace(':8883', `127.0.0.1:${proxyPort}`)
  .replaceAll('/etc/haproxy', directory)
  .replace('10.0.0.1:1883 check port 8080', `127.0.0.1:${node.ports.mqtt} check port ${node.ports.http}`)
  .replace(/^.*10\.0\.0\.[23].*\n/gm, '')
writeFileSync('haproxy.cfg', proxy)
launch('haproxy', ['-db', '-n', '100', '-f', 'haproxy.cfg'], logTo('haproxy'))
await eventually(() => works(proxyPort, 'modern', modern))

for (const [name, user, options, refusal] of DEVICES) {
  await step(name, async () => {
    await works(proxyPort, user, options)
    if (!refusal) return works(port, user, options).then(() => 'connects')
    assert.match(named, refusal)
    await assert.rejects(works(port, user, options))
    await eventually(async () => assert.match(await shell('banyanctl session ends --cause tls --limit 1'), refusal))
    return 'named, and connects through the proxy'
  })
}

await step('the proxy vouches only for certificates of the CA, and only the proxy does', async () => {
  await assert.rejects(works(proxyPort, 'modern', certificate('foreign')))
  for (const [variables, user] of /** @type {const} */ ([
    [{ BANYAN_TRUSTED_PROXIES: '192.0.2.1' }, null],
    [{ BANYAN_PROXY_CERTIFICATES: 'issuer:fleet' }, 'fleet:old'],
  ])) {
    await node.kill()
    await Object.assign(node, { variables }).start()
    await shell(`banyanctl role set device 'allow write devices/%u'; banyanctl issuer set fleet --client-ca ca.crt --role device`)
    if (user) await eventually(() => works(proxyPort, user, certificate('old')))
    else await eventually(() => assert.rejects(works(proxyPort, 'old', certificate('old')), /Not authorized/))
  }
  assert.match(await shell('banyanctl acl check fleet:old put devices/fleet:old'), /^yes/)
  await shell('banyanctl issuer set fleet --deny old')
  await assert.rejects(works(proxyPort, 'fleet:old', certificate('old')), /Bad User Name/)
  await assert.rejects(shell('banyanctl acl check fleet:old put devices/fleet:old'), { stdout: /^no: .*denies it/ })
  await node.kill()
})

await step('a factory login at a broker that was anonymous', async () => {
  const acl = 'topic devices/factory\npattern devices/factory\n'
  mosquitto = startMosquitto(port, ['allow_anonymous true'], acl)
  const logins = ['admin', 'DVES_USER'].map((username) => ({ username, password: 'public' }))
  for (const login of logins) await eventually(() => works(port, 'factory', login))
  await kill(mosquitto)
  const moved = await move('anonymous', '--anonymous')
  for (const login of logins) await works(moved.node.ports.mqtt, 'factory', login)
  return 'connects'
})
process.exit()
