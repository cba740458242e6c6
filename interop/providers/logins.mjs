// Logins with tokens in the shapes of five identity providers, a rotation of keys, and an outage.

import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'

import mqtt from 'mqtt'

import { createAdmin } from '../support/admin.mjs'
import { becomes, eventually, range, step } from '../support/check.mjs'
import { startCluster, untilUpgraded } from '../support/cluster.mjs'
import { call } from '../support/http.mjs'
import { env } from '../support/sandbox.mjs'
import { Key, Provider } from './support/provider.mjs'

const provider = new Provider()
await provider.start()
env.SSL_CERT_FILE = provider.ca
let nodes = await startCluster('providers', 3)
await untilUpgraded(nodes)

await createAdmin(nodes, 'secret')
const security = `${nodes[0].url}/v1/security`
await call('PUT', `${security}/roles/everyone`, { rules: ['allow monitor'] })
await call('PUT', `${security}/roles/plant`, { rules: ['allow read,write plant/%{site}/#'] })
await assert.rejects(
  call('PUT', `${security}/roles/x`, { rules: ['allow read %{custom:site}'] }),
  /400.*--attribute NAME=custom:site/,
)
const ctl = (command) => nodes[0].ctl(command)
const json = async (command) => JSON.parse(await ctl(`-o json ${command}`))

const put = (token, node = nodes[0], site = 7) =>
  fetch(`${node.url}/v1/topics/plant/${site}/oven`, { method: 'PUT', body: 'on', headers: { Authorization: `Bearer ${token}` } })
const connect = (token, node) =>
  mqtt.connectAsync(
    `mqtt://127.0.0.1:${node.ports.mqtt}`,
    { protocolVersion: 5, username: 'jwt', password: token, reconnectPeriod: 0 },
    false,
  )

async function logIn(token, node = nodes[0]) {
  const [response, client] = await Promise.all([put(token, node), connect(token, node)])
  assert(response.ok, await response.text())
  await client.publishAsync('plant/7/oven', 'on', { qos: 1 })
  await client.endAsync()
}

const groups = range(200).map(() => randomUUID())
const api = 'https://plant.example.org'
const keycloak = {
  iss: `${provider.url}/realms/plant`,
  aud: ['web.app', 'account'],
  azp: 'web.app',
  typ: 'Bearer',
  site: 7,
  realm_access: { roles: ['offline_access', 'plant', 'admin'] },
}
const PRESETS = {
  keycloak: [
    '/realms/plant',
    'web.app',
    keycloak,
    { ...keycloak, realm_access: { roles: [] }, resource_access: { 'web.app': { roles: ['plant'] } } },
  ],
  auth0: [
    '/',
    `${api} --attribute site=${api}/site --role-value plant=write:plant`,
    { sub: 'auth0|64f1', aud: [api, `${provider.url}/userinfo`], [`${api}/roles`]: ['plant'], [`${api}/site`]: '7' },
    { sub: 'Zk3@clients', aud: api, gty: 'client-credentials', permissions: ['write:plant'], [`${api}/site`]: '7' },
  ],
  cognito: [
    '/eu-west-1_Ab3',
    '5k2app --attribute site=custom:site',
    { token_use: 'id', aud: '5k2app', 'cognito:groups': ['plant'], 'cognito:username': 'ann', 'custom:site': '7' },
    { token_use: 'access', client_id: '5k2app', 'cognito:groups': ['plant'], 'custom:site': '7' },
  ],
  entra: [
    '/tenant/v2.0',
    `api://plant --attribute site=tid --role-value plant=${groups[150]}`,
    { ver: '2.0', aud: 'api://plant', tid: '7', roles: ['plant'] },
    { ver: '2.0', aud: 'api://plant', tid: '7', groups },
  ],
  // Without --keys-url, this preset names a server of Google.
  firebase: [
    '/project',
    `project --attribute site=firebase.tenant --keys-url ${provider.url}/jwk/securetoken@example`,
    { aud: 'project', role: 'plant', firebase: { sign_in_provider: 'password', tenant: '7' } },
  ],
}

for (const [name, [path, options, ...tokens]] of Object.entries(PRESETS)) {
  await step(`tokens of ${name} log in with their roles`, async () => {
    const iss = provider.url + path
    assert.equal(
      (await json(`issuer set ${name} --preset ${name} --issuer ${iss} --claim-role plant --audience ${options}`)).warnings,
      undefined,
    )
    for (const token of tokens.map((claims) => provider.keys[0].sign({ iss, ...claims }))) {
      for (const node of nodes) await logIn(token, node)
      assert.equal((await put(token, nodes[0], 8)).status, 403)
      assert.match(await ctl(`issuer check ${token}`), /^accepted: .* roles plant\n[^]*%{site} = 7/)
    }
  })
}

await step('the operator sees why a token is refused, and the client does not', async () => {
  const [key] = provider.keys
  const answers = new Set()
  for (const [token, cause] of [
    [key.sign({ ...keycloak, exp: 1 }), 'has expired'],
    [key.sign({ ...keycloak, aud: 'billing' }), 'its audience is ["billing"]'],
    [key.sign({ ...keycloak, iss: `${provider.url}/invented` }), 'no issuer has'],
    [key.sign(keycloak, { alg: 'PS256' }), 'not for its algorithm'],
    [key.sign({ ...keycloak, groups: [groups, groups] }), 'longer than'],
    [provider.keys[1].sign(keycloak, { kid: key.kid }), 'signature is wrong'],
  ]) {
    const response = await put(token, nodes[1])
    answers.add(`${response.status} ${(await response.json()).detail}`)
    await assert.rejects(ctl(`issuer check ${token}`), ({ code, stdout }) => code === 1 && stdout.includes(cause))
    assert(
      (await json('security refusals')).items.some(({ reason }) => reason.includes(cause)),
      cause,
    )
  }
  assert.match(await ctl('security refusals'), RegExp(`issuer keycloak with kid ${key.kid}`))
  assert.match([...answers].join('\n'), /^401 .*$/)
  assert(!provider.requests.join().includes('invented'))
})

await step('an unannounced rotation refuses no login, although others invent keys', async () => {
  const [former] = provider.keys
  const lasting = await connect(former.sign(keycloak), nodes[2])
  const [start, requests] = [Date.now(), provider.requests.length]
  const invent = () =>
    Promise.all(
      range(30).map(async (at) =>
        assert.equal((await put(former.sign(keycloak, { kid: randomUUID() }), nodes[at % 3])).status, 401),
      ),
    )
  await invent()
  provider.keys = [new Key({})]
  const algorithms = ['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512']
  await Promise.all([
    invent(),
    ...algorithms.flatMap((alg) => nodes.map((node) => logIn(provider.keys[0].sign(keycloak, { alg }), node))),
  ])
  assert.equal((await put(former.sign(keycloak))).status, 401)
  await lasting.publishAsync('plant/7/oven', 'on', { qos: 1 })
  const fetches = (provider.requests.length - requests) / 2
  assert(fetches <= (Date.now() - start) / 3000 + 2, `${fetches} fetches`)
  return `${fetches} fetches for 97 logins with unknown keys`
})

await step('the last keys stay while the provider fails', async () => {
  const elsewhere = `${provider.url.replace('localhost', '127.0.0.1')}/elsewhere`
  for (const [name, fault, warning] of [
    ['auth0', (response) => response.writeHead(302, { Location: `${provider.url}/elsewhere` }).end(), /redirects/],
    [
      'cognito',
      (response) => response.end(JSON.stringify({ issuer: provider.url + PRESETS.cognito[0], jwks_uri: elsewhere })),
      /another server/,
    ],
    ['entra', (response) => response.end('{"keys":[]}'), /no key can be used/],
    ['firebase', () => {}, /no answer/],
    ['keycloak', (response) => response.writeHead(503).end(), /503/],
  ]) {
    provider.fault = fault
    assert.match((await json(`issuer set ${name} --deny eve`)).warnings[0], warning)
    assert.equal((await json(`issuer show ${name}`)).keys.keys.length, 1)
  }
  assert(!provider.requests.includes('/elsewhere'))
  await Promise.all(nodes.map((node) => node.kill()))
  await Promise.all(nodes.map((node) => node.start()))
  for (const node of nodes) await logIn(provider.keys[0].sign(keycloak), node)
})

await step('the next leader fetches keys', async () => {
  const { leader } = await nodes[0].get('cluster')
  await nodes[leader - 1].kill()
  nodes = nodes.filter(({ id }) => id !== leader)
  for (const node of nodes) await eventually(() => logIn(provider.keys[0].sign(keycloak), node))
  Object.assign(provider, { fault: undefined, keys: [new Key()] })
  await Promise.all(nodes.map((node) => logIn(provider.keys[0].sign(keycloak), node)))
})

if (process.argv.includes('interval')) {
  const renewal = () => becomes(async () => (await json('issuer show entra')).keys.keys[0].kid, provider.keys[0].kid, 420)
  await step('a new leader renews the keys without any login', renewal)
  provider.keys = [new Key()]
  await step('it renews them again after the interval', renewal)
}
process.exit()
