// Runs clients/scenarios with each library. Its README describes the steps.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'

import { eventually, PATIENCE_MS, range, step } from '../support/check.mjs'
import { directory, freePort, launch } from '../support/sandbox.mjs'
import { KINDS, root, startClient } from './support/clients.mjs'
import { asAdmin, enforce, PASSWORD, retainedAt, setRules, startNodes, stockClient } from './support/nodes.mjs'

function fits(actual, expected) {
  if (typeof expected === 'string' && expected.startsWith('~')) return new RegExp(expected.slice(1)).test(actual)
  if (typeof expected !== 'object' || !expected || !actual) return (actual ?? null) === expected
  if (Array.isArray(expected) && actual.length !== expected.length) return false
  return Object.entries(expected).every(([key, value]) => fits(actual[key], value))
}

const [nodes, others] = await Promise.all([startNodes('live', 3), startNodes('other', 1)])
await Promise.all([enforce(nodes[0]), enforce(others[0])])
const mosquitto = { ports: { mqtt: await freePort(), http: await freePort() } }
writeFileSync(
  `${directory}/mosquitto.conf`,
  `allow_anonymous true\nlistener ${mosquitto.ports.mqtt} 127.0.0.1\nlistener ${mosquitto.ports.http} 127.0.0.1\nprotocol websockets\nsocket_domain ipv4\n`,
)
launch('mosquitto', ['-c', 'mosquitto.conf'], 'ignore')
const TARGETS = {
  'other cluster': others,
  mosquitto: [mosquitto],
  'other listener': [{ ports: { mqtt: nodes[0].ports.http, http: nodes[0].ports.mqtt } }],
}

/** Four devices in Berlin, and one in Paris. The last state of `v3` is two hours old, and `v4` has none. */
function fleetOf(name) {
  const device = (battery, online, reported) => ({
    state: { battery },
    presence: { online },
    desired: { interval: 5 },
    reported: { interval: reported },
  })
  const devices = {
    'berlin/v1': { meta: { plate: 'B 1' }, ...device(15, false, 5) },
    'berlin/v2': { meta: { plate: 'B 2' }, ...device(80, false, 60) },
    'berlin/v3': { meta: { plate: 'B 3' }, ...device(7, true, 5) },
    'berlin/v4': { meta: { plate: 'B 4' } },
    'paris/v5': { meta: { plate: 'P 5' }, ...device(1, false, 60) },
  }
  return Object.entries(devices).flatMap(([root, parts]) =>
    Object.entries(parts).map(([part, json]) => ({
      topic: `${name}/${root}/${part}`,
      json,
      retain: true,
      ...(`${root}/${part}` === 'berlin/v3/state' && { timestamp: (Date.now() - 7_200_000) * 1000 }),
    })),
  )
}

/** The steps that are not those of a library. `name` is the scenario's first level of topics, and its store. */
function stepsAround({ kind: username, relay, urls, attempt }, name) {
  const admin = (...request) => asAdmin(relay.nodes[0], ...request)
  let started, spy
  return {
    connect: (options, addresses = urls) =>
      attempt('connect', addresses, { username, password: PASSWORD, timeout: PATIENCE_MS, ...options }),
    connectByToken: async () =>
      attempt('connect', urls, {
        password: (await admin('POST', 'security/tokens', { user: username, rules: ['allow read,write #'] })).token,
      }),
    async connectAsDevice(identifiers, options) {
      const limited = { user: username, rules: ['allow read,join,write #'], client_ids: identifiers }
      const { token } = await admin('POST', 'security/tokens', limited)
      return attempt('connect', urls, { password: token, clientId: name, timeout: PATIENCE_MS, ...options })
    },
    async command(topic, value) {
      const client = await stockClient(relay.nodes[0], { properties: { requestResponseInformation: true } })
      const responseTopic = `${client.connackPacket.properties.responseInformation}/${name}`
      await client.subscribeAsync(responseTopic)
      client.publish(topic, JSON.stringify(value), { qos: 1, properties: { responseTopic } })
      const [, answer] = await once(client, 'message')
      await client.endAsync()
      return JSON.parse(answer)
    },
    async spy() {
      spy = { client: await stockClient(relay.nodes[0]), topics: [] }
      const isOfScenario = (topic, payload) => topic.startsWith(`${name}/`) || payload.includes('secret')
      spy.client.on('message', (topic, payload) => isOfScenario(topic, payload) && spy.topics.push(topic))
      await spy.client.subscribeAsync([`${name}/#`, 'replies/#', '$db/#'], { qos: 1 })
    },
    async spied() {
      await spy.client.publishAsync(`${name}/end`, '', { qos: 1 })
      while (spy.topics.at(-1) !== `${name}/end`) await once(spy.client, 'message')
      await spy.client.endAsync()
      return spy.topics.slice(0, -1)
    },
    start: (...step) => void (started = attempt(...step)),
    finish: () => started,
    write: (topic, json, fields) =>
      admin('POST', 'publish', { topic, retain: true, ...(json === null ? { payload: '' } : { json }), ...fields }),
    writeText: (topic, payload) => admin('POST', 'publish', { topic, payload, retain: true }),
    text: async (topic) => String((await retainedAt(relay.nodes[0], topic)).payload),
    hoursLeft: async (topic) => Math.floor((await retainedAt(relay.nodes[0], topic)).properties.messageExpiryInterval / 3600),
    takeOver: async () =>
      void (
        await stockClient(relay.nodes[0], { username, clientId: name, clean: false, properties: { sessionExpiryInterval: 60 } })
      ).end(true),
    inOtherTab: (topic, value) => attempt('queueApart', topic, value, urls, { username, store: name }),
    transact: (...puts) => admin('POST', 'transactions', { then: puts.map(([topic, json]) => ({ put: { topic, json } })) }),
    async fill(topic, count) {
      const messages = range(count).map((json) => ({ topic, json, retain: true }))
      while (messages.length) await admin('POST', 'publish', messages.splice(0, 256))
    },
    define: (definition) => (definition ? admin('PUT', `views/${name}`, definition) : admin('DELETE', `views/${name}`)),
    alert: (settings) => admin('PUT', `alerts/${name}`, settings),
    fleet: () => admin('POST', 'publish', fleetOf(name)),
    policy: (policy) => admin('PUT', `groups/${name}/policy`, policy),
    async letters() {
      const { items } = await admin('GET', `topics?prefix=dead-letters/${name}`)
      return Promise.all(items.map(async ({ topic }) => (await retainedAt(relay.nodes[0], topic)).properties.userProperties))
    },
    async retryLetters() {
      const { token } = await admin('POST', 'security/me/token', { expires_s: 3600 })
      await relay.nodes[0].ctl(`--token=${token} group retry ${name}`)
    },
    defaultExpiry: (seconds) => admin('PUT', `defaults/${name}`, { expiry_s: seconds }),
    keep: (filter) => admin('PUT', `histories/${name}`, { filter, keep_bytes: 2 ** 22 }),
    stored: async () =>
      (await admin('GET', `topics?prefix=${name}`)).items.map(({ topic, json, payload }) => [topic, json ?? JSON.parse(payload)]),
    rules: (...rules) => setRules(relay.nodes[0], username, rules),
    use: (target) => void (relay.nodes = TARGETS[target]),
    offlineAt: (text) => void (relay.offlineAt = text),
    delayConnack: (ms) => void (relay.connackDelay = ms),
    isOffline: () => relay.isOffline,
    messages: () => relay.count(`${name}/`),
    ...Object.fromEntries(['offline', 'online', 'mute', 'cut'].map((name) => [name, () => relay[name]()])),
  }
}

async function play(client, lines, name) {
  client.relay.nodes = nodes
  const around = stepsAround(client, name)
  around.online()
  await around.rules('allow read,join,write #')
  let result
  for (const line of lines) {
    const [, verb, given, arrow, expected] = /^(\S+)(.*?)(?: ([=~]>) (.*))?$/.exec(line.replaceAll('@', name))
    const perform = around[verb] ?? ((...given) => client.attempt(verb, ...given))
    async function check() {
      result = await perform(...JSON.parse(`[${given.replace('NEXT', () => JSON.stringify(result?.next ?? result?.after))}]`))
      assert(arrow ? fits(result, JSON.parse(expected)) : !result?.error, `${line}\n  gave ${JSON.stringify(result)}`)
    }
    const timer = setTimeout(assert.fail, 2 * PATIENCE_MS, `${name} hangs at: ${line}`)
    await eventually(check, arrow === '~>' ? undefined : -1).finally(() => clearTimeout(timer))
  }
}

const folder = `${root}clients/scenarios`
const scenarios = readdirSync(folder)
  .filter((file) => file.endsWith('.txt'))
  .flatMap((file) => readFileSync(`${folder}/${file}`, 'utf8').split(/^# /m).slice(1))
  .map((text) => text.trim().split('\n'))
  .filter(([title]) => title.includes(process.env.ONLY ?? ''))
assert(scenarios.length, 'no title contains ONLY')

/** They are printed last, where the end of a long log still has them. */
const failures = []

async function playAll(kind) {
  const client = await startClient(kind, nodes)
  await Promise.all([nodes, others].map(([node]) => setRules(node, kind, ['allow read,write #'], true)))
  for (const [index, [title, ...lines]] of scenarios.entries()) {
    await step(`${kind}: ${title}`, () => play(client, lines, `${kind}-${index}`)).catch(({ message, cause }) => {
      failures.push(`${message}\n  ${cause.message}`)
    })
    // A scenario may leave queued writes behind.
    await client.attempt('close')
    await client.call('setClock', 0)
  }
}

await Promise.all(KINDS.map(playAll))
for (const failure of failures) console.error(failure)
process.exit(failures.length ? 1 : 0)
