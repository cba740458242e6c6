// The first minute: the playground with its demo, every screen, an edit, and the loss of a node.

import assert from 'node:assert/strict'
import { afterEach, test } from 'node:test'

import { eventually } from '../support/check.mjs'
import { closePages, dialog, enter, fullyLoaded, go, openPage, press, row, see } from './support/browser.mjs'
import { startDemo } from './support/data.mjs'

const { address, nodes } = await startDemo()
const PUMP = 'sites/lisbon/pump-1'
afterEach(closePages)

async function seeChange(page) {
  const value = row(page, `${PUMP}/state`).locator('[data-title=Value]')
  const first = await value.textContent()
  await eventually(async () => assert.notEqual(await value.textContent(), first))
}

test('the tree moves, and a device follows an edit', async () => {
  const page = await openPage(nodes[0].url)
  assert.equal(page.url(), address)
  await seeChange(page)
  await row(page, `${PUMP}/config`).click()
  await press(page, 'Edit')
  await enter(dialog(page), { Payload: '{"target_flow":350}' }, 'Save')
  await see(row(page, `${PUMP}/state`), /"flow":[23]\d\d/)
})

test('the page goes on without its node, and shows its return', async () => {
  const page = await openPage(`${address}#/topics/${PUMP}/state`)
  await see(page, '3 of 3 nodes')
  await fullyLoaded(page)
  await nodes[0].kill()
  await Promise.all(['The page continues at', 'Node 1 is unreachable', '2 of 3 nodes'].map((text) => see(page, text)))
  await seeChange(page)
  const screens = {
    'search?contains=boiler': 'sites/osaka/boiler-1/config',
    'table/sites': 'lisbon/pump-1',
    alerts: '$.state.power_kw > 25',
    watch: 'self-test',
    [`history/${PUMP}/state`]: 'Maximum:',
    'topics/presence/lisbon-pump-1': '"online": true',
    'views/power': '["lisbon","pump-1"]',
    sync: 'No databases',
    keep: 'sites/+/+/state',
    sinks: 'No sinks',
    sources: 'No sources',
    sessions: 'lisbon-pump-1',
    groups: 'worker-1',
    security: 'current mode',
    cluster: 'no node may fail',
  }
  for (const [route, text] of Object.entries(screens)) {
    await go(page, route)
    await see(page, text)
  }
  await press(page, 'Help')
  await dialog(page).getByRole('article').waitFor()
  await nodes[0].start()
  await see(page, 'Node 1 is back')
  await see(page, '1 node may fail')
})
