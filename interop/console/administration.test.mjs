// Groups, sinks, views, sessions, sync and security, by the page alone. The last tests secure the cluster, and build on each other.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { afterEach, test } from 'node:test'
import { rootCertificates } from 'node:tls'

import mqtt from 'mqtt'

import { createAdmin } from '../support/admin.mjs'
import { becomes, range } from '../support/check.mjs'
import { startCluster, untilUpgraded } from '../support/cluster.mjs'
import { call } from '../support/http.mjs'
import { closePages, dialog, enter, fullyLoaded, go, openPage, press, row, see } from './support/browser.mjs'
import { makeConflict, startNodes, write } from './support/data.mjs'

const [node, other] = await startNodes()
const open = (route, options) => openPage(`${node.url}/console/#/${route}`, options)
const api = (method, path, body) => call(method, `${node.url}/v1/${path}`, body)
const connect = (options) => mqtt.connectAsync({ port: node.ports.mqtt, protocolVersion: 5, reconnectPeriod: 0, ...options })
const PASSWORD = 'corréct horse'
await write(node, [
  ...range(300).map((index) => ({ topic: `plant/${index}`, json: { temp: index } })),
  { topic: 'secret', payload: '1' },
])
afterEach(closePages)

async function create(page, route, thing, values, button = 'Save') {
  await go(page, route)
  await press(page, `New ${thing}`)
  const form = page.getByRole('dialog', { name: `New ${thing}`, exact: true })
  await enter(form, values, button)
  await form.waitFor({ state: 'detached' })
}

async function signIn(page, values) {
  const form = page.getByRole('dialog', { name: 'Sign in' })
  await enter(form, values, 'Sign in')
  await form.waitFor({ state: 'detached' })
}

/** Waits until the page has `expected` as the values of these names. */
async function shows(page, expected) {
  for (const [name, value] of Object.entries(expected))
    await becomes(() => page.locator(`.facts dt:text-is("${name}") + dd`).first().innerText(), value)
}

/** A webhook that answers 500 to a request that contains `hook.poison`, and records the others. */
async function startHook(context) {
  const hook = { url: '', poison: '', requests: [] }
  const server = createServer(async (request, response) => {
    const body = await text(request)
    const fails = hook.poison && body.includes(hook.poison)
    if (!fails) hook.requests.push({ headers: request.headers, body })
    response.writeHead(fails ? 500 : 204).end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  context.after(() => server.close())
  return Object.assign(hook, { url: `http://127.0.0.1:${server.address().port}/hook` })
}

async function save(page, values = {}) {
  await enter(dialog(page), values, 'Save')
  await page.getByRole('dialog').waitFor({ state: 'detached' })
}

test('a group gets a policy, and its oldest message is skipped', async () => {
  const page = await open('groups')
  await create(page, 'groups', 'policy', { Group: 'workers', 'Key levels': '2', 'Topic of dead letters': 'failed' })
  await see(page, 'failed/workers/#')
  const hung = await mqtt.connectAsync({ port: node.ports.mqtt, clientId: 'hung', reconnectPeriod: 0 })
  hung.handleMessage = () => {}
  await hung.subscribeAsync('$share/workers/jobs/#', { qos: 1 })
  await write(node, [{ topic: 'jobs/7', payload: 'stuck', qos: 1 }])
  await see(page, 'jobs/7')
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/groups-stuck.png` })
  await press(page, 'Skip…')
  await press(dialog(page), 'Skip message')
  await see(page, /The dead letter is failed\/workers\/0\./)
  await press(page, 'Delete…')
  await press(dialog(page), 'Delete')
  await page.getByRole('heading', { name: 'Policies' }).waitFor({ state: 'detached' })
  hung.end(true)
})

test('an empty tree offers a keep rule, and a source brings the kept value to another cluster', async () => {
  const [site] = await startCluster('site', 1)
  await untilUpgraded([site])
  const device = await connect({ port: site.ports.mqtt })
  await device.subscribeAsync('tele/plug/cmnd')
  await device.publishAsync('tele/plug/SENSOR', '1')
  const page = await openPage(site.url)
  await see(page, 'Messages arrive, but none is stored')
  await page.getByRole('link', { name: 'Set a keep rule' }).click()
  await press(page, 'Keep them…')
  await enter(dialog(page), { Name: 'readings' }, 'Save')
  await see(page, /tele\/plug\/cmnd/)
  await press(page, 'Set the rule')
  await see(page, 'Saved the rule readings.')
  await device.publishAsync('tele/plug/SENSOR', '2')
  await device.endAsync()

  const centre = await open('sources')
  const url = `mqtt://127.0.0.1:${site.ports.mqtt}`
  await create(centre, 'sources', 'source', { Name: 'site', URL: url, 'Topic filters': 'tele/#', 'Prefix to add': 'site' })
  await becomes(async () => (await node.get('topics/site/tele/plug/SENSOR?view=record')).payload, '2')
  await see(centre, '1 message')
  await press(centre, 'Delete…')
  await press(dialog(centre), 'Delete')
  await see(centre, 'No sources')
  await api('DELETE', 'topics/site/tele/plug/SENSOR')
  await closePages()
  await site.kill()
})

test('a definition that cannot work is refused, and a doubtful one has its warning until it is corrected', async () => {
  const page = await open('keep')
  await press(page, 'New rule')
  await enter(dialog(page), { Name: 'alerts', 'Topic filter': 'fleet/*/alert' }, 'Save')
  await see(dialog(page).getByRole('alert'), 'Write `fleet/+/alert`')
  await enter(dialog(page), { 'Topic filter': 'fleet/+/a<b>/alert/' }, 'Save')
  await see(page, 'alerts: filter: `fleet/+/a<b>/alert/` matches only')
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/keep-warning.png` })
  await press(page, 'Edit')
  await enter(dialog(page), { 'Topic filter': 'fleet/+/+/alert' }, 'Save')
  await page.getByText('matches only').waitFor({ state: 'detached' })
  await api('DELETE', 'keeps/alerts')
})

test('a sink is added, stopped by a refused item, paused and deleted', async () => {
  const hook = createServer(async (request, response) => {
    const isRefused = request.url !== '/hook' || (await text(request)).includes('alarms/bad')
    response.writeHead(isRefused ? 422 : 204).end(isRefused ? 'no such pump' : undefined)
  })
  await once(hook.listen(0, '127.0.0.1'), 'listening')
  const URL = `http://127.0.0.1:${hook.address().port}/hook`
  const page = await open('sinks')
  await press(page, 'New sink')
  await enter(dialog(page), { Name: 'alerts', 'Topic filters': 'alarms/#\nplant/+/alarm', URL: `${URL}s` }, 'Save')
  await see(page, /has tried it: the webhook answers 422/)
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/sinks-form.png` })
  await enter(dialog(page), { URL }, 'Save')
  await see(page, 'Saved the sink alerts.')
  await write(
    node,
    ['good', 'bad', 'later'].map((name) => ({ topic: `alarms/${name}`, payload: '1', qos: 1 })),
  )
  await see(page, 'alarms/bad')
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/sinks-refused.png` })
  await press(page, 'Skip…')
  await press(dialog(page), 'Skip item')
  await see(page, '3 items')
  await press(page, 'Pause')
  await becomes(async () => (await node.get('sinks/alerts')).state, 'paused')
  await press(page, 'Delete…')
  await press(dialog(page), 'Delete')
  await see(page, 'No sinks')
  hook.close()
})

test('a view is defined after a mistake, queried, changed and deleted', async () => {
  const page = await open('views')
  await press(page, 'New view')
  await page.getByText('JavaScript instead').click()
  await enter(
    dialog(page),
    { Name: 'warm', 'Topic filter': 'plant/+', 'Map function': 'function (doc) {\n  emit(doc.temp; 2)\n}' },
    'Preview',
  )
  await see(page, '2:   emit(doc.temp; 2)')
  assert.equal(await page.locator('[name=_map][aria-invalid] + * mark').textContent(), ';')
  await enter(dialog(page), { 'Map function': 'function (doc) {\n  emit(doc.temp, 2)\n}' }, 'Preview')
  await see(page, 'about 300 rows')
  await press(page, 'Save')
  await press(page, 'Next')
  await see(page, 'plant/299')
  await page.getByLabel('Show').selectOption('The total')
  await enter(page, { 'From key': '10', 'To key': '19' }, 'Apply')
  await page.getByRole('row', { name: 'null 10 20 2 2' }).waitFor()
  await press(page, 'Edit')
  await enter(dialog(page), { Condition: '$.temp < 13' }, 'Save')
  await page.getByRole('row', { name: 'null 3 6 2 2' }).waitFor()
  await press(page, 'Delete…')
  await press(dialog(page), 'Delete')
  await see(page, 'No views')
})

test('the session that is furthest behind is first, and can be ended', async () => {
  for (const clientId of ['awake', 'sleeps/7']) {
    const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${node.ports.mqtt}`, { clientId, clean: false })
    await client.subscribeAsync(`commands/${clientId}`, { qos: 1 })
    await client.endAsync()
  }
  await write(node, [{ topic: 'commands/sleeps/7', payload: 'wake', retain: false }])
  const page = await open('sessions')
  await page.locator('tbody a').first().click()
  await see(page, 'commands/sleeps/7')
  await press(page, 'End session…')
  await press(dialog(page), 'End session')
  await becomes(() => page.locator('table').first().locator('a').allTextContents(), ['awake'])
})

test('the page of a device shows its client, and keeps the cause of its end', async () => {
  const options = { clientId: 'twin', protocolVersion: 4, keepalive: 600, reconnectPeriod: 0 }
  const connect = () => mqtt.connectAsync(`mqtt://127.0.0.1:${node.ports.mqtt}`, options)
  await connect()
  const second = await connect()
  await second.subscribeAsync('commands/twin')
  const page = await open('sessions/twin')
  for (const text of ['from 127.0.0.1:', '3.1.1', 'commands/twin', 'taken-over']) await see(page, text)
  second.stream.destroy()
  for (const text of ['network', 'No session']) await see(page, text)
})

test('a sink shows its counts, skips a failing item, and sends the dead letter again', async (context) => {
  const hook = Object.assign(await startHook(context), { poison: 'pumps/bad' })
  await api('PUT', 'sinks/pumps', { filters: ['pumps/#'], to: hook.url })
  const timestamp = Date.now() * 1000
  await write(node, [{ topic: 'pumps/good', payload: 'new', qos: 1, timestamp }])
  await api('POST', 'publish', [{ topic: 'pumps/good', payload: 'old', qos: 1, retain: true, timestamp: timestamp - 1e6 }])
  await write(node, [
    { topic: 'pumps/bad', payload: 'poison', qos: 1 },
    { topic: 'pumps/later', payload: '1', qos: 1 },
  ])
  const page = await open('sinks')
  await shows(page, { Failing: 'pumps/bad', Delivered: '1', 'Next batch': 'up to 1 item, reduced after failures' })
  await press(page, 'Skip…')
  await see(dialog(page), 'pumps/bad')
  await press(dialog(page), 'Skip item')
  await shows(page, { Delivered: '2', Waiting: '0', Dropped: '1\n1 had an older timestamp than the stored value' })
  await see(page, '1 in all, 1 stored at')
  await page.getByRole('link', { name: 'dead-letters/sink:pumps/#' }).click()
  await see(page.getByRole('table'), 'poison')
  await page.goBack()
  hook.poison = ''
  await press(page, 'Send again…')
  await press(dialog(page), 'Send again')
  await see(page, 'Sent 1 dead letter again.')
  await shows(page, { Delivered: '3', 'Dead letters': '1 in all, none stored' })
  assert.match(hook.requests.at(-1).body, /pumps\/bad/)
  await api('DELETE', 'sinks/pumps')
})

test('the form of a sink keeps every setting, and changes each', async (context) => {
  const hook = await startHook(context)
  const kept = {
    filters: ['spaced ', 'valves/#'],
    to: hook.url,
    skip_refused: true,
    send_late: true,
    single: true,
    dead_letters: 'failed',
  }
  await api('PUT', 'sinks/valves', { ...kept, token: 'sesame', headers: { 'x-key': 'a: b', 'x-old': '1' } })
  const stored = async (expected) => {
    const sink = await node.get('sinks/valves')
    assert.deepEqual(Object.fromEntries(Object.keys(expected).map((name) => [name, sink[name]])), expected)
  }
  const page = await open('sinks')
  await shows(page, { Headers: 'x-key, x-old' })
  await press(page, 'Edit')
  await save(page)
  await stored({ ...kept, headers: { 'x-key': null, 'x-old': null } })

  await press(page, 'Edit')
  for (const [Headers, advice] of Object.entries({ 'x-key': 'is not a header', 'x-key:\nx-key: 2': 'is given twice' })) {
    await enter(dialog(page), { Headers }, 'Save')
    await see(dialog(page), advice)
  }
  await dialog(page).getByLabel('one item in each request').uncheck()
  await dialog(page).getByLabel('Writes with an older timestamp').selectOption('')
  await save(page, { Headers: 'x-key:\nx-new: c:d', 'Items of a batch': '7', 'Topic of dead letters': '' })
  await stored({ batch_items: 7, single: undefined, send_late: undefined, dead_letters: undefined })
  const { headers } = hook.requests.at(-1)
  assert.deepEqual(
    ['authorization', 'x-key', 'x-new', 'x-old'].map((name) => headers[name]),
    ['Bearer sesame', 'a: b', 'c:d', undefined],
  )
  await shows(page, { Options: 'batches of up to 7 items, skips refused items' })
  await press(page, 'Edit')
  await save(page)
  await stored({ batch_items: 7 })

  // A CA needs TLS, which the webhook lacks. A paused sink does not try its target.
  const secured = { filters: ['valves/#'], to: hook.url.replace('http', 'https'), ca: `${rootCertificates[0]}\n`, paused: true }
  await api('PUT', 'sinks/valves', { ...secured, token: '' })
  await shows(page, { Trusts: '1 certificate' })
  await press(page, 'Edit')
  await save(page)
  await stored(secured)
  await press(page, 'Edit')
  await save(page, { 'CA certificates': '' })
  await stored({ ca: undefined })
  await api('DELETE', 'sinks/valves')
})

test('the form of a policy keeps every setting, and a new policy replaces none', async () => {
  const policy = { key_levels: 2, ack_timeout_s: 90, max_deliveries: 4, dead_letters: 'failed', idle_timeout_s: 0 }
  const stored = async () => (await node.get('groups/kept')).policy
  await api('PUT', 'groups/kept/policy', policy)
  const page = await open('groups')
  await press(page, 'Edit')
  await save(page)
  assert.deepEqual(await stored(), policy)
  await press(page, 'New policy')
  await enter(dialog(page), { Group: 'kept' }, 'Save')
  await see(dialog(page), 'This group has a policy.')
  await press(page, 'Cancel')
  await press(page, 'Edit')
  await save(page, { 'Idle timeout, seconds': '600', 'Key levels': '', 'Topic of dead letters': '' })
  assert.deepEqual(await stored(), { ack_timeout_s: 90, max_deliveries: 4, idle_timeout_s: 600 })
  await api('DELETE', 'groups/kept/policy')
})

test('a group outlives its worker, and gets its dead letter again', async () => {
  await api('PUT', 'groups/packers/policy', { idle_timeout_s: 7000 })
  const hung = await connect()
  hung.handleMessage = () => {}
  await hung.subscribeAsync('$share/packers/parcels/#', { qos: 1 })
  await write(node, [{ topic: 'parcels/7', payload: 'stuck', qos: 1 }])
  const page = await open('groups')
  await press(page, 'Skip…')
  await press(dialog(page), 'Skip message')
  hung.end(true)
  await see(page, 'the group ends in 1 h')
  await see(page, '1 in all, 1 stored at dead-letters/packers/#')
  await press(page, 'Send again…')
  await press(dialog(page), 'Send again')
  await shows(page, { Delivered: '0', Waiting: '1', 'Dead letters': '1 in all, none stored', Dropped: '0' })
  const worker = await connect()
  await worker.subscribeAsync('$share/packers/parcels/#', { qos: 1 })
  await shows(page, { Delivered: '1', Waiting: '0' })
  await worker.endAsync()
})

// A node answers `more` only after 10,000 letters.
test('dead letters are sent again until none is left, and those that stay are reported', async () => {
  const page = await open('topics')
  const named = { dead_letters: 'dead-letters/packers', stored_letters: 10_000 }
  const revisions = []
  await page.route(
    ({ pathname }) => pathname === '/v1/groups/packers',
    (route) => route.fulfill({ json: named }),
  )
  await page.route('**/v1/groups/packers/retry*', (route) => {
    const more = revisions.push(new URL(route.request().url()).searchParams.get('unchanged_since')) < 3
    return route.fulfill({ json: { retried: more ? 9998 : 5, kept: 2, more, unchanged_since: 77 } })
  })
  for (const name of ['Clients', 'Groups']) await page.getByRole('link', { name }).click()
  await see(page, '10,000+ stored')
  await press(page, 'Send again…')
  await press(dialog(page), 'Send again')
  await see(page, 'Sent 20,001 dead letters again. Kept 2 that no filter of the group packers matches.')
  assert.deepEqual(revisions, [null, '77', '77'])
})

test('a group whose name browsers cannot send is listed', async () => {
  const worker = await connect()
  await worker.subscribeAsync('$share/../dots/#', { qos: 1 })
  await see(await open('groups'), 'dots/#')
  await worker.endAsync()
})

test('a persistent session shows its delivered and dropped messages', async () => {
  const properties = { sessionExpiryInterval: 3600, maximumPacketSize: 500 }
  const client = await connect({ clientId: 'small', clean: false, properties })
  await client.subscribeAsync('orders/#', { qos: 1 })
  await write(
    node,
    ['1', 'x'.repeat(1000), '3'].map((payload) => ({ topic: 'orders/small', payload, qos: 1, retain: false })),
  )
  const page = await open('sessions')
  await becomes(() => page.locator('tr:has(a:text-is("small")) [data-title=Dropped]').textContent(), '1')
  await page.getByRole('link', { name: 'small' }).click()
  await shows(page, { Delivered: '2', Waiting: '0', Dropped: '1\n1 exceeded the client’s maximum packet size' })
  await client.endAsync()
})

test('conflicts are resolved by keeping a version, or by merging', async () => {
  for (const id of ['hall/lamp', 'oven']) await makeConflict(node, id, [{ on: true }, { on: false }])
  const page = await open('sync/conflicts')
  await press(page.locator('.version', { hasText: '"on": true' }), 'Keep this one')
  await press(dialog(page), 'Keep')
  await page.getByRole('link', { name: 'home/hall/lamp' }).waitFor({ state: 'detached' })
  await press(page, 'Merge…')
  await makeConflict(node, 'oven', [{ on: true }, { on: false }, { on: 'unseen' }])
  await enter(dialog(page), { 'Merged value': '{"on":"later"}' }, 'Save')
  await see(dialog(page), 'unseen')
  await press(page, 'Save')
  await see(page, 'No conflicts')
  assert.deepEqual(
    [await node.get('topics/home/hall/lamp'), await node.get('topics/home/oven')],
    ['{"on":true}', '{"on":"later"}'],
  )
})

test('a job is added, paused, run and deleted', async () => {
  await call('PUT', `${node.url}/v1/sync/databases/copy`, {})
  const page = await open('sync')
  await create(page, 'sync', 'database', { Topic: 'plant' })
  await create(page, 'sync/jobs', 'job', {
    Name: 'mirror',
    Database: 'plant',
    'URL of the other database': `${other.url}/couch/copy`,
    'Topic filter': '7',
  })
  await becomes(() => node.get('topics/copy/7'), '{"temp":7}')
  await press(page, 'Pause')
  await becomes(() => node.get('sync/jobs/mirror').then(({ paused, filter }) => [paused, filter]), [true, '7'])
  await press(page, 'Resume')
  await see(page, 'Resumed the job')
  await press(page, 'Run now')
  await see(page, 'Started the job')
  await press(page, 'Delete…')
  await press(dialog(page), 'Delete')
  await see(page, 'No jobs')
})

test('the form of the first user warns, and the cluster then enforces its rules', async () => {
  const [fresh] = await startCluster('fresh', 1)
  await untilUpgraded([fresh])
  const anonymous = await connect({ port: fresh.ports.mqtt })
  const page = await openPage(`${fresh.url}/console/#/security`)
  await page.getByRole('link', { name: 'Create an administrator' }).click()
  await press(page, 'New user')
  await see(dialog(page), 'those without are disconnected')
  assert.equal(await dialog(page).getByLabel('Roles').inputValue(), 'admin')
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/first-user.png` })
  await enter(dialog(page), { Name: 'root', Password: PASSWORD, Roles: '' }, 'Save')
  await see(dialog(page).getByRole('alert'), 'no administrator')
  await enter(dialog(page), { Roles: 'admin' }, 'Save')

  await signIn(page, { User: 'root', Password: PASSWORD })
  await becomes(() => anonymous.connected, false)
  await assert.rejects(fresh.get('topics'), /: 401 /)
  await go(page, 'security')
  await see(page.locator('.card.current'), /^enforce$/)
  await becomes(() => page.locator('.card h2').allTextContents(), ['observe', 'enforce'])
  await go(page, 'security/users')
  await press(page, 'New user')
  assert.equal(await dialog(page).getByLabel('Roles').inputValue(), '')
  assert.doesNotMatch(await dialog(page).textContent(), /disconnected/)
  await closePages()
  await fresh.kill()
})

let token

test('a tenant has its own session, group and policy, and a quota', async () => {
  const anonymous = await open('security')
  await press(anonymous, 'Set observe…')
  await press(dialog(anonymous), 'Set observe')
  await see(anonymous, 'The mode is observe')
  await createAdmin([node], PASSWORD, 'observe')
  const page = await open('security/users')
  await create(page, 'security/users', 'user', { Name: 'zed', Password: PASSWORD, Tenant: 'acme' })
  const login = { username: 'zed', password: PASSWORD }
  const [own, other] = await Promise.all([login, {}].map((options) => connect({ ...options, clientId: 'twin' })))
  await own.subscribeAsync('$share/fitters/acme/jobs', { qos: 1 })
  await create(page, 'groups', 'policy', { Group: 'fitters', Tenant: 'acme', 'Only within the filter': 'acme/#' })
  await see(page, 'dead-letters/tenants/acme/fitters/#')
  await page.getByRole('link', { name: 'twin' }).click()
  await see(page, 'twin of acme')
  await press(page, 'End session…')
  await press(dialog(page), 'End session')
  await becomes(() => own.connected, false)
  await other.publishAsync('acme/1', '1', { qos: 1, retain: true })

  await create(page, 'security/quotas', 'quota', { 'Root of the subtree': 'acme', Topics: '1' })
  await assert.rejects(other.publishAsync('acme/2', '1', { qos: 1, retain: true }), /Quota exceeded/)
  await see(page.getByRole('row', { name: 'acme 100 %' }), '1 of 1')
  await press(page, 'Delete…')
  await press(dialog(page), 'Delete')
  await see(page, 'No quotas')
  other.end(true)
  await api('DELETE', 'security/users/zed')
})

test('a role, a user and a token are created, and a refusal is found before the rules are enforced', async () => {
  const page = await open('security/roles')
  await press(page, 'New role')
  await enter(dialog(page), { Name: 'plant', Rules: 'permit read plant/#' }, 'Save')
  await page.locator('[name=_rules][aria-invalid]').waitFor()
  await enter(dialog(page), { Rules: 'allow read,write plant/#' }, 'Save')
  await see(page, 'Saved the role')
  await create(page, 'security/users', 'user', { Name: 'ana', Password: PASSWORD })
  await press(page.getByRole('row', { name: /^ana / }), 'Edit')
  await call('PUT', `${node.url}/v1/security/users/ana`, { disabled: true })
  await enter(dialog(page), { Roles: 'plant' }, 'Save')
  await see(page, 'someone else has changed this')
  await press(page, 'Save')
  await page.getByRole('row', { name: /^ana enabled plant\W+password/ }).waitFor()
  await create(page, 'security/tokens', 'token', { User: 'ana', Rules: 'allow read #' }, 'Create')
  token = await dialog(page)
    .getByText(/^bnyn_/)
    .textContent()
  await press(page, 'Close')
  await becomes(async () => (await page.content()).includes(token), false)

  await go(page, 'security/check')
  await enter(page, { User: 'ana', Topic: 'plant/7' }, 'Check')
  await see(page, 'The rule allow read,write plant/# of the role plant decides.')
  await go(page, 'security')
  await fetch(`${node.url}/v1/topics/secret`, { headers: { Authorization: `Bearer ${token}` } })
  await press(page, 'Set enforce…')
  await see(dialog(page), 'read secret')
  await press(dialog(page), 'Set enforce')
  await see(page, 'The mode is enforce')
  await go(page, 'security/refusals')
  await see(page.getByRole('row', { name: 'ana' }), 'read secret')
})

test('a missing right hides topics, and disables button and screen', async () => {
  const page = await open('topics/plant/0', { isSignedOut: true })
  await signIn(page, { 'Or a token': token })
  await row(page, 'plant/0').waitFor()
  assert.equal(await page.locator('[aria-level="1"]').count(), 1)
  await press(page, 'Edit')
  await press(page, 'Save')
  await see(dialog(page), /right to put plant\/0/)
  await page.getByRole('button', { name: 'Save', disabled: true }).waitFor()
  await press(page, 'Cancel')
  await go(page, 'cluster')
  await see(page.getByRole('alert'), 'monitor')
})

test('a sign-in outlasts a reload and its node, and ends by signing out', async () => {
  const page = await open('topics/plant/0', { isSignedOut: true })
  await enter(dialog(page), { User: 'ana', Password: 'wrong' }, 'Sign in')
  await dialog(page).getByRole('alert').waitFor()
  await signIn(page, { Password: PASSWORD })
  await page.reload()
  await fullyLoaded(page)
  const kept = await page.evaluate(() => Object.values({ ...localStorage, ...sessionStorage }))
  assert.match(kept.join(), /^bnyn_[^,]+$/)
  await node.kill()
  await press(page, 'Edit')
  await enter(dialog(page), { Payload: '"elsewhere"' }, 'Save')
  await see(row(page, 'plant/0'), 'elsewhere')
  await press(page, 'ana')
  await press(page, 'Sign out')
  await page.getByRole('dialog', { name: 'Sign in' }).waitFor()
  assert.doesNotMatch(await page.content(), /elsewhere/)
  await becomes(async () => (await fetch(`${other.url}/v1/topics`, { headers: { Authorization: `Bearer ${kept}` } })).status, 401)
})
