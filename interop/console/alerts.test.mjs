// Alerts: their form in the table, the marks of rows, the list of raised alerts, and the definitions.

import assert from 'node:assert/strict'
import { afterEach, test } from 'node:test'

import { createAdmin } from '../support/admin.mjs'
import { becomes, range } from '../support/check.mjs'
import { call } from '../support/http.mjs'
import { closePages, dialog, enter, go, openPage, press, see } from './support/browser.mjs'
import { startNodes, write } from './support/data.mjs'

const PASSWORD = 'correct horse'
const MANY = Number(process.env.ALERTS ?? 5000)

const [node] = await startNodes(1)
const api = (method, path, body) => call(method, `${node.url}/v1/${path}`, body)
const open = (route, options) => openPage(`${node.url}/console/#/${route}`, options)
const tableOf = (filter, more = {}) => `table?${new URLSearchParams({ filter, ...more })}`
const put = (values) =>
  write(
    node,
    Object.entries(values).map(([topic, payload]) => ({ topic, payload })),
  )
const column = (within, title) => within.locator(`td[data-title="${title}"]`).allTextContents()
const invalidField = (page) => dialog(page).locator('.field:has([aria-invalid]) label').textContent()
const marks = (page) =>
  page
    .getByRole('rowheader')
    .getByRole('img')
    .evaluateAll((all) => all.map(({ title, parentElement }) => `${parentElement.textContent} ${title}`))
const untilRaised = (count) => becomes(async () => (await api('GET', 'raised-alerts?limit=1')).count, count)
const deleteAlerts = async () => {
  for (const { name } of (await api('GET', 'alerts')).items) await api('DELETE', `alerts/${name}`)
  await untilRaised(0)
}
afterEach(closePages)

test('the condition and the filters of the table become an alert, which marks its rows', async () => {
  await put({
    'cold/a/state': '{"celsius":9.50,"model":"T\\"1","door":"open"}',
    'cold/b/state': '{"celsius":12,"model":"X","door":"open"}',
    'cold/c/state': '{"celsius":"9","model":"T\\"2","door":"open"}',
    'cold/d/state': '{"celsius":4,"model":"T\\"3","door":"open"}',
    // Not an alert, although it has the shape of one.
    'cold/d/usage': '{"since":"2026-01-04T08:12:00Z","values":{}}',
    'cold/e/state': '{"celsius":11,"model":"T\\"4","door":"shut"}',
  })
  const page = await open('alerts')
  await see(page, 'No alerts are defined')
  await go(page, tableOf('cold/+', { where: '$.state.celsius > 8', '$.state.model': 'T"', search: 'OPEN' }))
  await see(page, /^1 object$/)
  await press(page, 'Alert on this')
  await see(dialog(page), '1 object matches now. 1 object cannot be judged.')
  assert.deepEqual(await column(dialog(page), 'Object'), ['cold/a'])
  await see(dialog(page), 'test the beginning of a text')
  const settings = { Name: 'warm', For: '1s', Until: '$.state.celsius < 6', Select: '$.state.celsius', Topic: 'trouble/warm' }
  await enter(dialog(page), settings, 'Save')
  await see(page, 'Saved the alert warm.')
  const { for_s, until, select, topics } = await api('GET', 'alerts/warm')
  assert.deepEqual([for_s, until, select, topics], [1, settings.Until, [settings.Select], 'cold/+/trouble/warm'])

  await go(page, tableOf('cold/+'))
  await see(page, /^5 objects$/)
  await becomes(() => marks(page), ['cold/a Raised: warm'])
  await page.getByRole('link', { name: 'Open it' }).click()
  await becomes(() => column(page, 'Values'), ['state.celsius 9.50'])
  await page.goBack()
  await see(page, /^5 objects$/)
  await put({ 'cold/a/state': '{"celsius":5}', 'cold/e/state': '{"celsius":11,"model":"T\\"4","door":"open"}' })
  await becomes(() => marks(page), ['cold/e Raised: warm'])
})

test('the form shows each refusal at its field, and a warning before it saves', async () => {
  await createAdmin([node], PASSWORD, 'observe')
  await api('PUT', 'security/roles/pager', { rules: ['allow read cold/+/alerts/#'] })
  const page = await open(tableOf('cold/+'))
  await press(page, 'Alert on this')
  const valid = { Name: 'hot', Condition: '$.state.celsius > 11', For: '', Until: '', Select: '', Topic: '' }
  for (const [label, value, refusal] of [
    ['Name', 'warm', 'An alert of this name exists'],
    ['Name', 'Too/hot', /name/],
    ['Condition', '$.state.celsius > :limit', 'write the value itself'],
    ['Until', '$.state.celsius << 6', '1: $.state.celsius'],
    ['For', 'ten', 'is not a duration'],
    ['For', '99999d', 'is too long'],
    ['Select', 'celsius', /^select: /],
    ['Topic', 'a/+', 'without wildcards'],
  ]) {
    await enter(dialog(page), { ...valid, [label]: value }, 'Save')
    await see(dialog(page).getByRole('alert'), refusal)
    assert.equal(await invalidField(page), label)
  }
  await enter(dialog(page), { ...valid, Topic: 'usage' }, 'Preview')
  await see(dialog(page), 'would delete the value of cold/d/usage')

  await enter(dialog(page), { ...valid, Select: '$.state.celsius' }, 'Preview')
  await becomes(() => column(dialog(page), 'Values'), ['state.celsius 12'])
  await enter(dialog(page), { Condition: '$.state.celsius > 10' })
  assert.deepEqual(await column(dialog(page), 'Values'), [])
  await press(page, 'Save')
  await see(dialog(page), 'Not saved yet')
  await see(dialog(page), '`pager` may read the alert')
  await assert.rejects(api('GET', 'alerts/hot'), /404/)
  await press(page, 'Save')
  await see(page, 'Saved the alert hot.')
  await go(page, 'alerts')
  await see(page, 'hot: select: users with the role `pager`')
  await api('DELETE', 'security/roles/pager')
  await deleteAlerts()
})

test('the list is live and has the oldest first, and an administrator changes and deletes definitions', async () => {
  await put({ 'tanks/z/level': '95', 'tanks/m/level': '"low"' })
  const page = await openPage(`${node.url}/health/ready`)
  await page.clock.setSystemTime(Date.now() + 86_400_000)
  await page.goto(`${node.url}/console/#/alerts`)
  await see(page, 'No alerts are defined')
  await api('PUT', 'alerts/full', { filter: 'tanks/+', where: '$.level > 90', select: ['text($.level)'] })
  await api('PUT', 'alerts/slow', { filter: 'tanks/+', where: '$.level > 90', for_s: 5400 })
  // `since` has whole seconds.
  await see(page.locator('[data-title=Age]'), /^([2-9]|\d\d) s$/)
  await put({ 'tanks/a/level': '99' })
  await becomes(() => column(page, 'Object'), ['tanks/z', 'tanks/a'])
  assert.deepEqual(await column(page, 'Values'), ['text($.level) "95"', 'text($.level) "99"'])
  const counts = () => Promise.all(['Raised', 'Pending', 'Not judged'].map((title) => column(page, title)))
  await becomes(async () => (await counts()).join(' '), '2,0 0,2 1,1')
  await put({ 'tanks/z/level': '10' })
  await becomes(() => column(page, 'Object'), ['tanks/a'])
  await page.getByRole('link', { name: '$.level > 90' }).first().click()
  const titles = () => page.getByRole('columnheader').evaluateAll((all) => all.map(({ ariaLabel }) => ariaLabel))
  await becomes(async () => (await titles()).slice(0, 3), ['topic', 'level', 'alerts.full.since'])
  await page.goBack()
  await page.getByRole('link', { name: 'tanks/a' }).click()
  await page.getByRole('heading', { name: 'tanks/a' }).waitFor()

  await go(page, 'alerts/slow')
  await see(page, 'No alert is raised')
  await press(page, 'Edit')
  assert.equal(await dialog(page).getByLabel('For').inputValue(), '90m')
  await enter(dialog(page), { For: '' }, 'Save')
  await becomes(() => column(page, 'Object'), ['tanks/a'])
  await press(page, 'Delete…')
  await press(dialog(page), 'Delete')
  await see(page, 'No alert has this name')
  await page.getByRole('link', { name: 'All alerts' }).click()
  await becomes(() => column(page, 'Alert'), ['full', 'full'])
  await deleteAlerts()
})

test('a long list is read again when an alert changes, and otherwise rarely', async () => {
  await write(
    node,
    range(MANY).map((index) => ({ topic: `many/${index}/level`, payload: '1' })),
  )
  await api('PUT', 'alerts/all', { filter: 'many/+', where: '$.level > 0' })
  await untilRaised(MANY)
  // The clock of the page moves only when the test moves it.
  const page = await openPage(`${node.url}/health/ready`)
  let now = Date.now()
  const pass = (ms) => page.clock.setFixedTime((now += ms))
  const seeCount = (count, rows = '25') => see(page, `The oldest ${rows} of ${count.toLocaleString('en')} raised alerts`)
  const requests = { 'raised-alerts': 0, changes: 0 }
  page.on('request', (request) => requests[new URL(request.url()).pathname.slice('/v1/'.length)]++)
  await pass(0)
  await page.goto(`${node.url}/console/#/alerts`)
  await seeCount(MANY)
  await pass(MANY / 10)
  await becomes(() => requests.changes + requests['raised-alerts'] > 3, true)
  assert.equal(requests['raised-alerts'], 1)

  const [first] = await column(page, 'Object')
  await put({ [`${first}/level`]: '0' })
  await seeCount(MANY - 1)
  await api('PUT', 'alerts/full', { filter: 'tanks/+', where: '$.level > 90' })
  await untilRaised(MANY)
  await pass(MANY / 2)
  await seeCount(MANY)
  await page.getByRole('link', { name: 'Show more' }).click()
  await seeCount(MANY, '1,000')
  await page.close()
  await deleteAlerts()
})

test('a customer sees its own alerts and no others, and an operator only reads the definitions', async () => {
  await put({ 'shops/acme/1/state': '9', 'shops/acme/2/state': '3', 'shops/bolt/1/state': '9', 'shops/bolt/2/state': '9' })
  await api('PUT', 'alerts/warm', { filter: 'shops/+/+', where: '$.state > 8', select: ['$.state'] })
  await api('PUT', 'alerts/secret', { filter: 'shops/+/+', where: '$.state > 0', topic: 'internal' })
  await untilRaised(7)
  const users = {
    acme: ['allow read shops/+/+/state', 'allow read,write shops/acme/+/state', 'allow read shops/acme/+/alerts/#'],
    stranger: ['allow read tanks/#'],
    operator: ['allow operate', 'allow read #'],
  }
  for (const [name, rules] of Object.entries(users)) {
    await api('PUT', `security/roles/${name}`, { rules })
    await api('PUT', `security/users/${name}`, { roles: [name], password: PASSWORD })
  }
  async function putAs(user, path, body) {
    const headers = { Authorization: `Basic ${btoa(`${user}:${PASSWORD}`)}`, 'Content-Type': 'application/json' }
    const response = await fetch(`${node.url}/v1/${path}`, { method: 'PUT', headers, body: JSON.stringify(body) })
    assert(response.ok, await response.text())
  }
  await api('PUT', 'security', { mode: 'enforce' })
  async function signedIn(name) {
    const page = await open('alerts', { isSignedOut: true })
    await enter(dialog(page), { User: name, Password: PASSWORD }, 'Sign in')
    await page.getByRole('button', { name, exact: true }).waitFor()
    return page
  }

  const page = await signedIn('acme')
  const refused = []
  page.on('response', (response) => response.status() === 403 && refused.push(response.url()))
  await see(page, /^1 raised alert$/)
  await putAs('acme', 'topics/shops/acme/2/state', 10)
  await becomes(() => column(page, 'Object'), ['shops/acme/1', 'shops/acme/2'])
  assert.doesNotMatch(await page.getByRole('main').textContent(), /bolt|secret|Definitions/)
  await go(page, tableOf('shops/+/+'))
  await see(page, /^4 objects$/)
  await becomes(() => marks(page), ['shops/acme/1 Raised: warm', 'shops/acme/2 Raised: warm'])
  assert.equal(await page.getByRole('button', { name: 'Alert on this' }).count(), 0)
  await go(page, 'alerts/secret')
  await see(page, 'No alerts that you may read')
  await go(page, 'alerts')
  await see(page, '2 raised alerts')
  await api('PUT', 'security/roles/acme', { rules: ['allow read shops/acme/2/alerts/#'] })
  await becomes(() => column(page, 'Object'), ['shops/acme/2'])
  assert.deepEqual(refused, [])

  await see(await signedIn('stranger'), 'No alerts that you may read')
  const operator = await signedIn('operator')
  await see(operator, '8 raised alerts')
  await becomes(() => column(operator, 'Raised'), ['4', '4'])
  assert.equal(await operator.getByRole('main').getByRole('button').count(), 0)
})
