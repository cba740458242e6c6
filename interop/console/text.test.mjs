// Users' text stays text.

import assert from 'node:assert/strict'
import { afterEach, test } from 'node:test'

import mqtt from 'mqtt'

import { createAdmin } from '../support/admin.mjs'
import { call } from '../support/http.mjs'
import { run } from '../support/sandbox.mjs'
import { closePages, dialog, enter, go, openPage, press, see } from './support/browser.mjs'
import { makeConflict, startNodes, write } from './support/data.mjs'

const MARKUP = `"'><img data-planted src=x onerror=window.planted=1><script>window.planted=1<script>$(echo x)`
const HOSTILE = `${MARKUP}\u202egnp.exe`
const SHOWN = `${MARKUP}‹U+202E›gnp.exe`
const ENCODED = encodeURIComponent(HOSTILE)

const [node] = await startNodes()
const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${node.ports.mqtt}`, { clientId: HOSTILE, protocolVersion: 5 })
const properties = { contentType: HOSTILE, responseTopic: HOSTILE, userProperties: { [HOSTILE]: HOSTILE } }
const publish = () => client.publishAsync(HOSTILE, HOSTILE, { qos: 1, retain: true, properties })
await client.subscribeAsync(`$share/${HOSTILE}/${HOSTILE}`, { qos: 1 })
await call('PUT', `${node.url}/v1/sinks/hook`, {
  filters: [HOSTILE],
  to: `${node.url}/unused`,
  dead_letters: HOSTILE,
  paused: true,
})
await call('PUT', `${node.url}/v1/sources/there?try=false`, {
  filters: [HOSTILE],
  from: `mqtt://127.0.0.1:${node.ports.mqtt}`,
  paused: true,
})
await call('PUT', `${node.url}/v1/keeps/rule`, { filter: HOSTILE, events: true })
await call('PUT', `${node.url}/v1/groups/${ENCODED}/policy`, { dead_letters: HOSTILE })
await createAdmin([node], 'correct horse', 'observe')
await call('PUT', `${node.url}/v1/security/users/ana`, { attributes: { note: HOSTILE } })
await publish()
await makeConflict(node, HOSTILE, [{ a: HOSTILE }, { b: HOSTILE }])
await call('PUT', `${node.url}/v1/views/rows`, { filter: '#', key: 'topic', value: '$' })
await call('PUT', `${node.url}/v1/views/fails`, { filter: '#', map: 'function (doc) { throw new Error(doc) }' })
afterEach(closePages)

async function assertOnlyText(page, within = page.getByRole('main')) {
  await within.getByText(SHOWN).or(page.locator('[data-planted]')).first().waitFor({ state: 'attached' })
  assert.equal(await page.locator('[data-planted], body script').count(), 0, 'an element has appeared')
  assert.equal(await page.evaluate(() => window.planted), undefined)
  assert.doesNotMatch(await page.content(), /\u202e/)
}

// Without the content security policy, which would hide a mistake of the page.
test('no screen turns text into elements', async () => {
  const page = await openPage(node.url, { bypassCSP: true })
  const routes = [
    `topics/${ENCODED}`,
    'search',
    `search?contains=${ENCODED}x`,
    'sessions',
    `sessions/${ENCODED}`,
    'groups',
    'keep',
    'sinks',
    'sources',
    'security/users?attribute=note',
    'views/rows',
    'views/fails?show=errors',
    'sync/conflicts',
  ]
  for (const route of routes) {
    await go(page, route)
    await page.reload()
    await page.locator('table, .facts, .card').first().waitFor()
    await assertOnlyText(page)
  }
  await write(node, [{ topic: `objects/${HOSTILE}`, json: { [HOSTILE]: HOSTILE } }])
  await go(page, 'table?filter=objects/%2B')
  await assertOnlyText(page, page.getByRole('grid'))
  await page.getByRole('gridcell').first().dblclick()
  await see(page, 'Changes the topic')
  await assertOnlyText(page, page.getByRole('form'))
  await press(page, 'Cancel')

  const where = `$[${JSON.stringify(HOSTILE)}]`
  await call('PUT', `${node.url}/v1/alerts/odd`, { filter: 'objects/+', where, select: [where] })
  await go(page, 'alerts')
  await assertOnlyText(page, page.locator('[data-title=Object]'))
  await press(page, 'Edit')
  await assertOnlyText(page, dialog(page).getByRole('table'))
  await press(page, 'Cancel')

  await go(page, 'watch')
  await see(page, '0/s')
  await publish()
  await press(page, SHOWN)
  await assertOnlyText(page, dialog(page))
  await press(page, 'Close')

  await go(page, `topics/${ENCODED}`)
  for (const button of ['Edit', 'Delete']) {
    await press(page, button)
    await assertOnlyText(page, dialog(page))
    await press(page, 'Cancel')
  }
  await go(page, 'views')
  await press(page, 'New view')
  await enter(dialog(page), { Name: 'v', 'Topic filter': '#', Key: '$', Condition: HOSTILE }, 'Preview')
  await assertOnlyText(page, dialog(page))
})

test('a planted innerHTML fails that check', async () => {
  const page = await openPage('about:blank', { bypassCSP: true })
  await page.route('**/ui/dom.js', async (route) => {
    const response = await route.fetch()
    const planted = "const Text = function (innerHTML) { return Object.assign(document.createElement('span'), { innerHTML }) }\n"
    await route.fulfill({ response, body: planted + (await response.text()) })
  })
  await page.goto(`${node.url}/console/`)
  await assert.rejects(assertOnlyText(page), /an element has appeared/)
})

test('the browser refuses innerHTML', async () => {
  const page = await openPage(node.url)
  await assert.rejects(
    page.evaluate(() => (document.body.innerHTML = '<b>')),
    /TrustedHTML/,
  )
  await assert.rejects(closePages(), /TrustedHTML/)
})

test('copied commands read the topic', async () => {
  const page = await openPage(`${node.url}/console/#/topics/${ENCODED}`, { permissions: ['clipboard-read'] })
  await see(page, `-p ${node.ports.mqtt}`)
  await see(page, 'Written by')
  for (const [program, flags] of Object.entries({ curl: '-s', mosquitto_sub: '-C 1 -N -F %p' })) {
    await press(page, 'Copy')
    await press(page, program)
    assert.equal(await run('bash', ['-c', `${await page.evaluate(() => navigator.clipboard.readText())} ${flags}`]), HOSTILE)
  }
})

test('a PNG is shown as an image, and an SVG as text', async () => {
  const page = await openPage(node.url)
  const png = await page.screenshot({ clip: { x: 0, y: 0, width: 120, height: 50 } })
  await write(node, [
    { topic: 'png', payload_base64: png.toString('base64') },
    { topic: 'svg', payload: `<svg>${HOSTILE}`, content_type: 'image/svg+xml' },
  ])
  await go(page, 'topics/png')
  assert.equal(await page.getByAltText('The payload').evaluate((image) => image.decode().then(() => image.naturalWidth)), 120)
  await go(page, 'topics/svg')
  await assertOnlyText(page, page.getByRole('region'))
})
