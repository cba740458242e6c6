// Finding the way: the search among users, links between topics and sessions, the manual, and the tabs of each user.

import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { afterEach, test } from 'node:test'

import mqtt from 'mqtt'

import { becomes, range } from '../support/check.mjs'
import { call } from '../support/http.mjs'
import { closePages, dialog, enter, go, openPage, press, see } from './support/browser.mjs'
import { startNodes, write } from './support/data.mjs'

const USERS = 10_000
const PASSWORD = 'correct horse'
const CITIES = ['berlin', 'lisbon', 'nairobi', 'osaka']

const [node] = await startNodes(1)
const api = (method, path, body) => call(method, `${node.url}/v1/${path}`, body)
const open = (route) => openPage(`${node.url}/console/#/${route}`)
const connect = (options) => mqtt.connectAsync({ port: node.ports.mqtt, protocolVersion: 5, reconnectPeriod: 0, ...options })
const follow = (within, name) => within.getByRole('link', { name, exact: true }).click()
const column = (page, title) => page.locator(`td[data-title="${title}"]`).allTextContents()
const tabs = (page, name = 'Screens') => page.getByRole('navigation', { name }).getByRole('link').allTextContents()
const seeTitle = (page, name) => page.getByRole('heading', { name, exact: true }).waitFor()
afterEach(closePages)

test('a value leads to the session of its writer, and the session to its topics', async () => {
  const clientId = 'van "1"/a'
  await api('PUT', 'presence', { topic: 'presence/%c' })
  await api('PUT', 'security/users/zed', { password: PASSWORD, tenant: 'acme', attributes: { city: 'oslo' } })
  const [own, twin] = await Promise.all(
    [{ username: 'zed', password: PASSWORD }, {}].map((login) => connect({ ...login, clientId })),
  )
  await own.subscribeAsync(['vans/1/desired', '$share/vans/jobs/+'], { qos: 1 })
  await own.publishAsync('vans/1/state', '7', { qos: 1, retain: true })
  await write(node, [
    { topic: 'vans/1/desired', payload: '8' },
    { topic: 'jobs/1', payload: '9' },
  ])

  const page = await open('topics/vans/1/state')
  await follow(page, `zed (client ${clientId})`)
  await seeTitle(page, `${clientId} of acme`)
  await follow(page, 'presence/acme/van "1"%2Fa')
  await see(page.getByRole('region'), '"online": true')
  await page.goBack()
  await follow(page, 'Find the topics that this client identifier wrote last')
  await see(page, 'vans/1/state')
  assert.equal(await page.getByText('vans/1/desired').count(), 0)
  await page.goBack()
  await follow(page, '$share/vans/jobs/+')
  await see(page, 'jobs/1')
  await page.goBack()
  await follow(page, 'vans/1/desired')
  await see(page.getByRole('region'), 'anonymous')
  assert.equal(await page.getByRole('link', { name: 'anonymous' }).count(), 0)

  await go(page, 'watch?filter=events/%23')
  await see(page, '0/s')
  await own.publishAsync('events/door', 'open', { qos: 1 })
  await press(page, 'events/door')
  await follow(dialog(page), `zed (client ${clientId})`)
  await page.getByRole('dialog').waitFor({ state: 'detached' })
  await api('PUT', 'presence', { topic: 'vans/%{city}/%u/presence' })
  await page.reload()
  await see(page, 'vans/oslo/zed/presence')

  // The client of the same identifier without a tenant is still connected.
  await own.endAsync()
  await see(page, 'No session')
  await becomes(() => column(page, 'Cause'), ['closed'])
  await twin.endAsync()
  await api('DELETE', 'security/users/zed')
})

test('Help names a page of the manual for each screen, and opens the HTTP reference', async () => {
  const page = await open('topics')
  await page.getByRole('link', { name: 'Cluster' }).waitFor()
  const named = new Set()
  for (const screen of ['Search', ...(await tabs(page))]) {
    await go(page, screen.toLowerCase())
    await press(page, 'Help')
    const files = (await dialog(page).locator('pre').textContent()).split('\n')
    for (const file of files) assert(existsSync(new URL(`../../${file}`, import.meta.url)), `${screen}: ${file} does not exist`)
    assert(files.length > 1 && !named.has(files[0]), `${screen} has no page of its own`)
    named.add(files[0])
    await press(page, 'Close')
  }
  await press(page, 'Help')
  const [reference] = await Promise.all([page.context().waitForEvent('page'), follow(page, 'Open the HTTP reference')])
  await see(reference, '/v1/topics')
})

test('users are found among 10,000 by name, role, attribute and tenant', async () => {
  await api('PUT', 'security/roles/gateway', { rules: [] })
  const nameOf = (index) => `Van-${String(index).padStart(5, '0')}`
  const waiting = range(USERS).values()
  await Promise.all(
    range(64).map(async () => {
      for (const index of waiting) {
        const settings = { roles: index % 2500 === 2499 ? ['gateway'] : [], tenant: index % 5000 === 4999 ? 'acme' : null }
        await api('PUT', `security/users/${nameOf(index)}`, { ...settings, attributes: { city: CITIES[index % 4] } })
      }
    }),
  )
  const page = await open('security/users')
  const names = () => page.locator('td strong').allTextContents()
  const find = (criteria) => enter(page, { 'Name contains': '', Role: '', Attribute: '', Tenant: '', ...criteria }, 'Find')
  await see(page, 'city=lisbon')
  const start = Date.now()
  await find({ 'Name contains': 'van-09999' })
  await see(page, '1 of 10,000 users')
  console.log(`a search took ${Date.now() - start} ms`)
  assert.deepEqual(await column(page, 'Attributes'), ['city=osaka'])
  await find({ Role: 'gateway' })
  await becomes(names, [2499, 4999, 7499, 9999].map(nameOf))
  await find({ Tenant: 'acme', Attribute: 'osaka' })
  await becomes(names, [4999, 9999].map(nameOf))

  await press(page, 'Delete…')
  await press(dialog(page), 'Delete')
  await see(page, '1 of 9,999 users')
  await api('DELETE', `security/users/${nameOf(9999)}`)
  await see(page, 'No user matches')

  await find({ Attribute: 'city=lisbon' })
  await see(page, '2,500 of 9,998 users')
  await press(page, 'Next')
  await becomes(
    names,
    range(200).map((index) => nameOf(801 + 4 * index)),
  )
})

test('each user has the tabs of the screens that it may use', async () => {
  const readable = ['Topics', 'Table', 'Alerts', 'Watch', 'History']
  const users = {
    customer: [['allow read vans/#'], readable],
    writer: [['allow write vans/#'], ['Topics']],
    monitor: [['allow monitor'], ['Topics', 'Sync', 'Cluster']],
    dispatcher: [['allow operate'], ['Topics', 'Alerts', 'Sync', 'Sinks', 'Sources', 'Sessions', 'Groups', 'Cluster']],
    operator: [
      ['allow operate', 'allow read #'],
      [...readable, 'Sync', 'Sinks', 'Sources', 'Sessions', 'Groups', 'Cluster'],
    ],
  }
  for (const [name, [rules]] of Object.entries(users)) {
    await api('PUT', `security/roles/${name}`, { rules })
    await api('PUT', `security/users/${name}`, { roles: [name], password: PASSWORD })
  }
  const { token } = await api('POST', 'security/tokens', { user: 'operator', rules: ['allow monitor'] })
  await api('PUT', 'security/users/root', { roles: ['admin'], password: PASSWORD })
  const headers = { Authorization: `Basic ${btoa(`root:${PASSWORD}`)}`, 'Content-Type': 'application/json' }
  assert((await fetch(`${node.url}/v1/security`, { method: 'PUT', headers, body: '{"mode":"enforce"}' })).ok)

  async function signedIn(name, login = { User: name, Password: PASSWORD }) {
    const page = await open('topics/vans/1/state')
    await enter(dialog(page), login, 'Sign in')
    await page.getByRole('button', { name, exact: true }).waitFor()
    return page
  }
  for (const [name, [, expected]] of Object.entries(users)) {
    const page = await signedIn(name)
    assert.deepEqual(await tabs(page), expected)
    for (const screen of expected.slice(1)) {
      await follow(page.getByRole('banner'), screen)
      await seeTitle(page, screen)
      await becomes(() => page.getByLabel('Loading').count(), 0)
      assert.equal(await page.getByRole('button', { name: 'Sign in as another user' }).count(), 0, `${name}: ${screen}`)
    }
    await page.close()
  }
  assert.equal((await tabs(await signedIn('root'))).length, 14)

  const limited = await signedIn('operator', { 'Or a token': token })
  assert.deepEqual(await tabs(limited), users.monitor[1])
  await follow(limited, 'Sync')
  await becomes(() => tabs(limited, 'Sections'), ['Jobs', 'Conflicts'])

  const page = await signedIn('customer')
  await see(page, 'zed (client')
  assert.equal(await page.locator('a[href^="#/sessions/"], #health[href]').count(), 0)
  await go(page, 'history')
  await becomes(() => tabs(page, 'Sections'), ['Changes', 'Deletions', 'Tree'])
  await go(page, 'sinks')
  await see(page.getByRole('alert'), 'operate')
  await press(page, 'customer')
  await press(page, 'Sign out')
  await becomes(() => tabs(page), ['Topics'])
})
