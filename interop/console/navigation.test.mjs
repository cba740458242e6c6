// Finding the way: the search among users, links between topics and sessions, the manual, and the tabs of each user.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { afterEach, test } from 'node:test'

import mqtt from 'mqtt'

import { createAdmin } from '../support/admin.mjs'
import { becomes, range } from '../support/check.mjs'
import { call } from '../support/http.mjs'
import { closePages, dialog, enter, go, openPage, press, see } from './support/browser.mjs'
import { startNodes, write } from './support/data.mjs'

const USERS = 10_000
const PASSWORD = 'correct horse'
const CITIES = ['berlin', 'lisbon', 'nairobi', 'osaka']

const [node] = await startNodes(1)
const api = (method, path, body) => call(method, `${node.url}/v1/${path}`, body)
const open = (route, options) => openPage(`${node.url}/console/#/${route}`, options)
const connect = (options) => mqtt.connectAsync({ port: node.ports.mqtt, protocolVersion: 5, reconnectPeriod: 0, ...options })
const follow = (within, name) => within.getByRole('link', { name, exact: true }).click()
const column = (page, title) => page.locator(`td[data-title="${title}"]`).allTextContents()
const tabs = (page, name = 'Tabs') => page.getByRole('navigation', { name }).getByRole('link').allTextContents()
const seeTitle = (page, name) => page.getByRole('heading', { name, exact: true }).waitFor()
const current = (page) => page.getByRole('banner').locator('[aria-current=page]:visible').allTextContents()
/** By its address, each screen with its tab and its link in the second row. */
const SCREENS = {
  topics: ['Topics', 'Tree'],
  search: ['Topics', 'Search'],
  watch: ['Topics', 'Watch'],
  table: ['Table'],
  alerts: ['Alerts'],
  history: ['History'],
  sessions: ['Clients', 'Sessions'],
  groups: ['Clients', 'Groups'],
  keep: ['Data flow', 'Keep rules'],
  views: ['Data flow', 'Views'],
  sinks: ['Data flow', 'Sinks'],
  sources: ['Data flow', 'Sources'],
  sync: ['Data flow', 'Sync'],
  security: ['Security'],
  cluster: ['Cluster'],
}
const titleOf = (link) => (link === 'Tree' ? 'Topics' : link)
afterEach(closePages)

test('eight tabs lead to all screens, by their addresses and by the keyboard', async () => {
  const page = await open('topics')
  await becomes(() => tabs(page), ['Topics', 'Table', 'Alerts', 'History', 'Clients', 'Data flow', 'Security', 'Cluster'])
  for (const [address, links] of Object.entries(SCREENS)) {
    await go(page, address)
    await seeTitle(page, titleOf(links.at(-1)))
    assert.deepEqual(await current(page), links)
  }
  await page.getByRole('link', { name: 'Data flow' }).focus()
  await page.keyboard.press('Enter')
  await seeTitle(page, 'Keep rules')
  // Security, Cluster, Keep rules, Views
  for (const key of ['Tab', 'Tab', 'Tab', 'Tab', 'Enter']) await page.keyboard.press(key)
  await seeTitle(page, 'Views')
  assert.equal(await page.locator(':focus').textContent(), 'Views')
})

test('Back closes the dialogs of a screen, and loses no input in silence', async () => {
  await write(node, [{ topic: 'back/oven', json: { heat: 7 } }])
  const page = await open('sessions')
  async function leave(route, action) {
    await go(page, route)
    await action()
    await dialog(page).waitFor()
    await page.goBack()
    await seeTitle(page, 'Sessions')
  }
  const isClosed = () => page.getByRole('dialog').waitFor({ state: 'detached' })
  await leave('topics/back/oven', () => press(page, 'Chart'))
  await isClosed()

  await leave('topics/back/oven', () => press(page, 'Edit').then(() => enter(dialog(page), { Payload: '{"heat":8}' })))
  await isClosed()
  await see(page, 'has unsaved input')
  await press(page, 'Continue')
  await press(dialog(page), 'Save')
  await see(page, 'Saved back/oven.')

  await leave('table?filter=back/%2B', async () => {
    await page.getByRole('gridcell', { name: '8' }).dblclick()
    await page.getByRole('form', { name: 'Edit the cell' }).getByRole('textbox').fill('9')
    await press(page, 'Columns')
    await press(page, 'Add a function…')
    await enter(dialog(page), { Function: 'time($)' })
  })
  await isClosed()
  await see(page, 'was closed, and its input discarded')
  await see(page, 'Your edit of a cell was not saved')

  await leave('cluster', () => press(page, 'Sign in'))
  await see(dialog(page), 'Or a token')
})

test('the console speaks of workers, and of the list of nodes', async () => {
  const page = await open('groups')
  await see(page, 'each message goes to one worker')
  await go(page, 'cluster')
  await press(page, 'Add a node…')
  await see(dialog(page), 'Add its peer address to the setting “nodes”')
})

test('a value leads to the session of its writer, and the session to its topics', async () => {
  const clientId = 'van "1"/a'
  await api('PUT', 'presence', { topic: 'presence/%c' })
  await write(node, [
    { topic: 'vans/1/desired', payload: '8' },
    { topic: 'jobs/1', payload: '9' },
  ])
  await createAdmin([node], PASSWORD, 'observe')
  await api('PUT', 'security/users/zed', { password: PASSWORD, tenant: 'acme', attributes: { city: 'oslo' } })
  const [own, twin] = await Promise.all(
    [{ username: 'zed', password: PASSWORD }, {}].map((login) => connect({ ...login, clientId })),
  )
  await own.subscribeAsync(['vans/1/desired', '$share/vans/jobs/+'], { qos: 1 })
  await own.publishAsync('vans/1/state', '7', { qos: 1, retain: true })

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

test('Help shows a page of the manual for each screen, follows its links, and opens the HTTP reference', async () => {
  const page = await open('topics')
  const article = dialog(page).getByRole('article')
  const title = () => article.getByRole('heading', { level: 1 }).textContent()
  const titles = new Set()
  for (const screen of Object.keys(SCREENS)) {
    await go(page, screen)
    await press(page, 'Help')
    assert(!titles.has(await title()), `${screen} has no page of its own`)
    titles.add(await title())
    assert.doesNotMatch(await article.textContent(), /<!--|\]\(\S+\.md|U\+000A/, `${screen} shows Markdown`)
    await press(page, 'Close')
  }

  await press(page, 'Help')
  await follow(dialog(page).getByRole('navigation'), 'The console')
  await becomes(title, 'The console')
  const source = readFileSync(new URL('../../docs/operate/console.md', import.meta.url), 'utf8')
  assert.deepEqual(await article.locator('h2').allTextContents(), source.match(/(?<=^## ).*/gm))
  // The console lacks the page of that link.
  await see(article, 'HTTP/2')
  assert.equal(await article.getByRole('link', { name: 'HTTP/2' }).count(), 0)
  await follow(article, 'condition')
  await becomes(async () => (await title()) === 'The console', false)
  await becomes(() => dialog(page).evaluate(({ scrollTop }) => scrollTop > 0), true)
  assert.match(page.url(), /#\/cluster$/)
  await follow(dialog(page), 'Shortcuts')
  await see(dialog(page), 'Show this help')
  await press(page, 'Close')

  await press(page, 'Help')
  const [reference] = await Promise.all([page.context().waitForEvent('page'), follow(page, 'HTTP reference')])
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
  await see(page, '1 of 10,001 users')
  console.log(`a search took ${Date.now() - start} ms`)
  assert.deepEqual(await column(page, 'Attributes'), ['city=osaka'])
  await find({ Role: 'gateway' })
  await becomes(names, [2499, 4999, 7499, 9999].map(nameOf))
  await find({ Tenant: 'acme', Attribute: 'osaka' })
  await becomes(names, [4999, 9999].map(nameOf))

  await press(page, 'Delete…')
  await press(dialog(page), 'Delete')
  await see(page, '1 of 10,000 users')
  await api('DELETE', `security/users/${nameOf(9999)}`)
  await see(page, 'No user matches')

  await find({ Attribute: 'city=lisbon' })
  await see(page, '2,500 of 9,999 users')
  await press(page, 'Next')
  await becomes(
    names,
    range(200).map((index) => nameOf(801 + 4 * index)),
  )
})

test('each user has the tabs of the screens that it may use', async () => {
  const readable = ['topics', 'search', 'watch', 'table', 'alerts', 'history']
  const operable = ['sessions', 'groups', 'sinks', 'sources', 'sync', 'cluster']
  const users = {
    customer: [['allow read vans/#'], readable],
    writer: [['allow write vans/#'], ['topics']],
    monitor: [['allow monitor'], ['topics', 'sync', 'cluster']],
    dispatcher: [['allow operate'], ['topics', 'alerts', ...operable]],
    operator: [
      ['allow operate', 'allow read #'],
      [...readable, ...operable],
    ],
  }
  for (const [name, [rules]] of Object.entries(users)) {
    await api('PUT', `security/roles/${name}`, { rules })
    await api('PUT', `security/users/${name}`, { roles: [name], password: PASSWORD })
  }
  const { token } = await api('POST', 'security/tokens', { user: 'operator', rules: ['allow monitor'] })
  await api('PUT', 'security', { mode: 'enforce' })

  async function signedIn(name, login = { User: name, Password: PASSWORD }) {
    const page = await open('topics/vans/1/state', { isSignedOut: true })
    await enter(dialog(page), login, 'Sign in')
    await page.getByRole('button', { name, exact: true }).waitFor()
    return page
  }
  for (const [name, [, expected]] of Object.entries(users)) {
    const page = await signedIn(name)
    const groups = new Map(expected.map((screen) => [SCREENS[screen][0], []]))
    for (const screen of expected) groups.get(SCREENS[screen][0]).push(screen)
    assert.deepEqual(await tabs(page), [...groups.keys()])
    for (const [tab, screens] of groups) {
      await follow(page.getByRole('navigation', { name: 'Tabs' }), tab)
      for (const screen of screens) {
        const link = SCREENS[screen].at(-1)
        // The tab itself leads to the first.
        if (screen !== screens[0]) await follow(page.getByRole('navigation', { name: 'Screens' }), link)
        await seeTitle(page, titleOf(link))
        await becomes(() => page.getByLabel('Loading').count(), 0)
        const isRefused = await page.getByRole('button', { name: 'Sign in as another user' }).count()
        if (screen !== 'topics') assert.equal(isRefused, 0, `${name}: ${screen}`)
      }
      assert.deepEqual(
        await tabs(page, 'Screens'),
        screens.flatMap((screen) => SCREENS[screen].slice(1)),
      )
    }
    await page.close()
  }
  assert.equal((await tabs(await signedIn('admin'))).length, 8)

  const limited = await signedIn('operator', { 'Or a token': token })
  assert.deepEqual(await tabs(limited), ['Topics', 'Data flow', 'Cluster'])
  await follow(limited, 'Data flow')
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
