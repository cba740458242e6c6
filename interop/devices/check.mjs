// Faulty devices among healthy ones. Each is found with a command of the manual and in the console, at another node: check.mjs DEVICES

import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { createConnection } from 'node:net'

import mqtt from 'mqtt'

import { browser, closePages, dialog, enter, go, openPage, press, see } from '../console/support/browser.mjs'
import { Key } from '../providers/support/provider.mjs'
import { signIn } from '../support/admin.mjs'
import { becomes, eventually, range, step } from '../support/check.mjs'
import { startCluster, untilUpgraded } from '../support/cluster.mjs'
import { directory, env, run } from '../support/sandbox.mjs'

const COUNT = Number(process.argv[2])
const ORPHANS = 2 * COUNT
const PASSWORD = 'seven-quiet-herons-wade'
const ISSUER = { iss: 'https://id.example.org', aud: 'plant' }
const MARKUP = '<img src=x onerror=alert(1)>\u202e'

const manual = readFileSync(new URL('../../docs/operate/diagnose-a-device.md', import.meta.url), 'utf8')
const nodes = await startCluster('plant', 3)
await untilUpgraded(nodes)
// The faulty devices connect to the last node, and the operator to the first.
const [operated, , faulty] = nodes
env.BANYAN_ENDPOINT = operated.url

/** @type {(command: string) => Promise<string>} */
const shell = (command) => run('bash', ['-ec', command])

/**
 * Runs a command that the manual has, with `names` in place of those of its example. The output must match `expected` soon.
 *
 * @type {(command: string, expected: RegExp, names?: Record<string, string>) => Promise<string>}
 */
function documented(command, expected, names = {}) {
  assert(manual.includes(command), `the manual lacks: ${command}`)
  const own = Object.entries(names).reduce((text, [example, name]) => text.replace(example, name), command)
  return eventually(async () => {
    const printed = await shell(own).catch((error) => error.stdout)
    assert.match(printed, expected)
    return printed
  })
}

const key = new Key()
writeFileSync(`${directory}/keys.json`, JSON.stringify({ keys: [key.jwk] }))
await shell(`echo ${PASSWORD} | banyanctl user set admin --ask-password --role admin`)
await signIn(operated.url, PASSWORD)
await shell(`
  banyanctl role set device 'allow read,write devices/%u/#' 'allow read,write plant/#'
  banyanctl role set watcher 'allow monitor' 'allow read #'
  banyanctl issuer set fleet --issuer ${ISSUER.iss} --audience ${ISSUER.aud} --keys keys.json --role device
  for user in fitter:device watcher:watcher; do
    echo ${PASSWORD} | banyanctl user set \${user%:*} --ask-password --role \${user#*:}
  done
  banyanctl history set plant 'plant/#'
  banyanctl presence set`)

/** @type {(node: (typeof nodes)[0], from: string, options: import('mqtt').IClientOptions) => Promise<import('mqtt').MqttClient>} */
function connect(node, from, options) {
  const open = () => createConnection({ host: '127.0.0.1', port: node.ports.mqtt, localAddress: from })
  const client = new mqtt.MqttClient(open, { protocolVersion: 4, keepalive: 0, reconnectPeriod: 0, ...options })
  return new Promise((resolve, reject) => client.on('connect', () => resolve(client)).on('error', reject))
}

/** @type {(name: string, claims?: object) => import('mqtt').IClientOptions} */
const device = (name, claims) => ({ clientId: name, username: name, password: key.sign({ ...ISSUER, sub: name, ...claims }) })

/** @type {(count: number, action: (number: number) => Promise<unknown>) => Promise<unknown>} */
function forEach(count, action) {
  const rest = range(count).values()
  return Promise.all(
    range(50).map(async () => {
      for (const number of rest) await action(number)
    }),
  )
}

/** @type {import('mqtt').MqttClient[]} */
const healthy = []
await step(`${COUNT} healthy devices`, async () => {
  await forEach(COUNT, async (number) => {
    const client = await connect(nodes[number % 3], `127.1.${number >> 7}.${1 + (number % 128)}`, device(`pump-${number}`))
    await client.subscribeAsync(`devices/fleet:pump-${number}/command`)
    healthy.push(client)
  })
  let next = 0
  setInterval(() => healthy[next++ % COUNT].publish('plant/readings', '1'), 20)
})

const page = await openPage(`${operated.url}/console/#/sessions`)
await enter(dialog(page), { User: 'admin', Password: PASSWORD }, 'Sign in')

/** @type {(name: string, route: string, ...texts: (string | RegExp)[]) => Promise<void>} */
async function shown(name, route, ...texts) {
  if (route) await go(page, route)
  try {
    for (const text of texts) await see(page, text)
  } finally {
    if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/device-${name}.png` })
  }
}

await step('a missed keep alive', async () => {
  const silent = await connect(faulty, '127.0.4.1', { ...device('silent'), keepalive: 1 })
  silent.stream.cork()
  await documented('banyanctl session ends pump-7', /silent +fleet:silent +3 +127\.0\.4\.1:\d+ +keep-alive/, {
    'pump-7': 'silent',
  })
  await shown('keep-alive', 'sessions/silent', 'keep alive timeout')
})

await step('a publish to a/#', async () => {
  const client = await connect(faulty, '127.0.4.2', device('wild'))
  client.publish('a/#', 'x')
  await documented('banyanctl session ends pump-7', /protocol-error .*wildcard/, { 'pump-7': 'wild' })
  await shown('wildcard', 'sessions/wild', 'protocol-error', 'wildcard')
})

await step('an expired token', async () => {
  await assert.rejects(connect(faulty, '127.0.4.9', device('stale', { exp: 1_000_000_000 })), /Bad username or password/)
  await documented('banyanctl session ends --address 10.0.4.9', /stale .* refused .*JWT of issuer fleet.*expired/, {
    '10.0': '127.0',
  })
  await shown('expired', 'sessions?address=127.0.4.9', 'refused', 'expired')
})

await step('two devices with one identifier', async () => {
  for (const turn of range(101))
    await connect(faulty, `127.0.5.${1 + (turn % 2)}`, { ...device('twin'), clientId: `twin${MARKUP}` })
  await documented('banyanctl health', /takeovers[^]*as "twin<img/)
  const printed = await documented('banyanctl session ends --cause taken-over', /(127\.0\.5\.[12]:.*50 times[^]*){2}/)
  assert(!printed.includes('\u202e'))
  await shown('alarm', 'cluster', 'clients keep displacing each other')
  await shown('twins', `sessions/${encodeURIComponent(`twin${MARKUP}`)}`, 'taken-over', '127.0.5.1', '127.0.5.2')
  assert.equal(await page.locator('img[src=x]').count(), 0)
})

await step('a clean session that receives nothing', async () => {
  const client = await connect(faulty, '127.0.4.3', device('deaf'))
  await client.subscribeAsync('plant/comands/deaf')
  const expected = /user fleet:deaf\nfrom 127\.0\.4\.3:\d+ +MQTT 3\.1\.1[^]*delivered no [^]*plant\/comands\/deaf/
  await documented('banyanctl session show pump-7', expected, { 'pump-7': 'deaf' })
  await shown('subscriptions', 'sessions/deaf', 'plant/comands/deaf', 'from 127.0.4.3')
})

await step('a flood, and its limit', async () => {
  const client = await connect(faulty, '127.0.4.4', device('loud'))
  const flood = setInterval(() => client.publish('plant/noise', 'x'), 2)
  const rate = async () => JSON.parse(await shell('banyanctl -o json session show loud')).connection.rate
  await becomes(async () => (await rate()) > 50, true)
  await documented('banyanctl session list --order rate --limit 10', /^CLIENT.*\nloud /)
  await go(page, 'sessions?show=rate')
  await becomes(() => page.locator('tbody a').first().textContent(), 'loud')
  await shown('busiest', '')
  await documented('banyanctl role limit device --sessions 2 --writes 10/s --bytes 64K/s', /limited to 2 sessions/)
  await documented('banyanctl security refusals', /fleet:loud.*slowed down/)
  await becomes(async () => (await rate()) <= 11, true)
  await shown('limits', 'security/roles', '2 sessions, 10 writes/s')
  await shown('slowed', 'security/refusals', 'slowed down')
  clearInterval(flood)
  await shell('banyanctl role limit device --sessions none --writes none --bytes none')
})

await step('a user with the client identifier admin', async () => {
  const client = await connect(faulty, '127.0.4.5', { clientId: 'admin', username: 'fitter', password: PASSWORD })
  await client.publishAsync('plant/limit', '99', { qos: 1, retain: true })
  await documented('banyanctl history show plant/limit', / admin +fitter +99/)
  await shown('history', 'history/plant/limit', 'fitter (client admin)')
})

await step('a backup, a deleted subtree and an erased history', async () => {
  await shell(`banyanctl snapshot save backup; banyanctl delete --filter 'plant/#' --yes; banyanctl history delete plant --yes`)
  const log = readFileSync(`${directory}/${operated.name}.log`, 'utf8')
  for (const change of ['backup of', 'delete of plant/#: 1 deleted', 'history plant deleted'])
    assert.match(log, new RegExp(`audit.* by="admin" token=.* address=127.0.0.1 .*change="${change}`))
})

await step('the rights of a user of an issuer', async () => {
  await documented('banyanctl acl check fleet:pump-7 put devices/fleet:pump-7/state', /^yes: role device/)
  await go(page, 'security/check')
  await enter(page, { User: 'fleet:pump-7', Topic: 'devices/fleet:pump-8/state' }, 'Check')
  await shown('check', '', 'No rule permits it')
})

await step(`${ORPHANS} sessions of a firmware that forgets its identifier`, async () => {
  const login = { ...device('sensor'), clean: false }
  await forEach(ORPHANS, async (boot) => {
    const client = await connect(faulty, '127.0.4.6', { ...login, clientId: `sensor-${boot % 2}-${boot}` })
    await client.endAsync()
  })
  const running = await connect(faulty, '127.0.4.6', { ...login, clientId: 'sensor-0-now' })
  await documented('banyanctl session kick --prefix sensor- --offline --dry-run', new RegExp(ORPHANS.toLocaleString('en')))
  await go(page, 'sessions?contains=sensor-1&show=offline')
  await press(page, 'End these sessions…')
  await shown('orphans', '', `End ${COUNT.toLocaleString('en')} sessions?`)
  await press(dialog(page), 'End sessions')
  await see(page, `Ended ${COUNT.toLocaleString('en')} sessions`)
  await shell('banyanctl session kick --prefix sensor- --offline --yes')
  const left = JSON.parse(await shell('banyanctl -o json session list --user fleet:sensor')).items
  assert.deepEqual([left.map(({ client_id }) => client_id), running.connected], [['sensor-0-now'], true])
})

await step('without the right operate, no address is visible', async () => {
  const headers = { Authorization: `Basic ${btoa(`watcher:${PASSWORD}`)}` }
  /** @type {(path: string) => Promise<Response>} */
  const read = (path) => fetch(`${operated.url}/${path}`, { headers })
  for (const path of ['v1/sessions', 'v1/sessions/deaf', 'v1/disconnects', 'v1/security/refusals'])
    assert.equal((await read(path)).status, 403)
  for (const path of ['v1/cluster', 'metrics', 'v1/topics?filter=presence/%2B&contains=twin', 'v1/topics?filter=$SYS/%23']) {
    const response = await read(path)
    assert.equal(response.status, 200, path)
    assert.doesNotMatch(await response.text(), /127\.(1|0\.[45])\./, path)
  }
})

assert.equal(healthy.filter(({ connected }) => connected).length, COUNT)
await closePages()
await browser.close()
process.exit()
