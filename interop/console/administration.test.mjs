// Views, sessions, sync and security, by the page alone. The last tests secure the cluster, and build on each other.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { afterEach, test } from 'node:test'

import mqtt from 'mqtt'

import { becomes, range } from '../support/check.mjs'
import { call } from '../support/http.mjs'
import { closePages, dialog, enter, fullyLoaded, go, openPage, press, row, see } from './support/browser.mjs'
import { makeConflict, startNodes, write } from './support/data.mjs'

const [node, other] = await startNodes()
const open = (route) => openPage(`${node.url}/console/#/${route}`)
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
  await page.getByText('failed/workers/#').waitFor({ state: 'detached' })
  hung.end(true)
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

let token

test('a role, a user and a token are created, and a refusal is found before the rules are enforced', async () => {
  const page = await open('security/roles')
  await press(page, 'New role')
  await enter(dialog(page), { Name: 'plant', Rules: 'permit read plant/#' }, 'Save')
  await page.locator('[name=_rules][aria-invalid]').waitFor()
  await enter(dialog(page), { Rules: 'allow read,write plant/#' }, 'Save')
  await see(page, 'Saved the role')
  await create(page, 'security/users', 'user', { Name: 'ana', Password: PASSWORD })
  await press(page, 'Edit')
  await call('PUT', `${node.url}/v1/security/users/ana`, { disabled: true })
  await enter(dialog(page), { Roles: 'plant' }, 'Save')
  await see(page, 'someone else has changed this')
  await press(page, 'Save')
  await page.getByRole('row', { name: 'ana enabled plant password' }).waitFor()
  await create(page, 'security/users', 'user', { Name: 'root', Password: PASSWORD, Roles: 'admin' })
  await signIn(page, { User: 'root', Password: PASSWORD })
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
  await press(page, 'Set observe…')
  await press(dialog(page), 'Set observe')
  await see(page, 'The mode is observe')
  await fetch(`${node.url}/v1/topics/secret`, { headers: { Authorization: `Bearer ${token}` } })
  await press(page, 'Set enforce…')
  await see(dialog(page), 'read secret')
  await press(dialog(page), 'Set enforce')
  await see(page, 'The mode is enforce')
  await go(page, 'security/refusals')
  await see(page.getByRole('row', { name: 'ana' }), 'read secret')
})

test('a missing right hides topics, and disables button and screen', async () => {
  const page = await open('topics/plant/0')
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
  const page = await open('topics/plant/0')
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
