// Every screen and state, in both themes, wide and narrow: axe reports nothing, and nothing is cut off at the side.

import assert from 'node:assert/strict'
import { afterEach, test } from 'node:test'

import axe from 'axe-core'
import mqtt from 'mqtt'

import { createAdmin } from '../support/admin.mjs'
import { startCluster } from '../support/cluster.mjs'
import { call } from '../support/http.mjs'
import { closePages, dialog, enter, go, openPage, press, see } from './support/browser.mjs'
import { makeConflict, startDemo, write } from './support/data.mjs'

const { address, nodes } = await startDemo()
const api = (method, path, body) => call(method, `${nodes[0].url}/v1/${path}`, body)
const PUMP = 'topics/sites/lisbon/pump-1'
const findings = []
afterEach(() => closePages().then(() => assert.deepEqual(findings.splice(0), [])))

async function inspect(page, name, text) {
  await see(page, text)
  await page.evaluate(axe.source)
  for (const [width, height] of [
    [360, 740],
    [1440, 900],
  ]) {
    await page.setViewportSize({ width, height })
    for (const colorScheme of ['dark', 'light']) {
      await page.emulateMedia({ colorScheme, reducedMotion: 'reduce' })
      const label = `${name}-${width}-${colorScheme}`
      const { violations } = await page.evaluate(() =>
        window.axe.run({ preload: false, resultTypes: ['violations'], rules: { 'target-size': { enabled: true } } }),
      )
      findings.push(...violations.map(({ id, nodes }) => `${label}: ${id}: ${nodes[0].target}: ${nodes[0].failureSummary}`))
      const boxes = page.locator('html, .page, .panel, .table, dialog, [role=treegrid]')
      if (await boxes.evaluateAll((all) => all.some((box) => box.scrollWidth > box.clientWidth)))
        findings.push(`${label}: too wide`)
      if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${label}.png`, caret: 'initial' })
    }
  }
}

/** Inspects the screen of `route`, and then the dialog of each of `buttons`. */
async function visit(page, name, route, text, ...buttons) {
  await go(page, route)
  await inspect(page, name, text)
  for (const button of buttons) {
    await press(page, button)
    await inspect(page, `${name}-${button.match(/\w+/g).join('-').toLowerCase()}`, /^(Cancel|Close)$/)
    await page.keyboard.press('Escape')
  }
}

test('loading and empty', async () => {
  const [node] = await startCluster('empty', 1)
  const page = await openPage(node.url)
  await inspect(page, 'empty', 'No topics yet')
  await visit(page, 'no-result', 'search?filter=a/%23&contains=fern', 'Search everywhere')
  await visit(page, 'no-alerts', 'alerts', 'No alerts are defined')
  await visit(page, 'open', 'security', 'current mode', 'Set observe…')
  await visit(page, 'no-users', 'security/users', 'No users', 'New user')
  await page.route('**/v1/sessions*', () => {})
  await go(page, 'sessions')
  await page.getByLabel('Loading').first().waitFor()
  await inspect(page, 'loading', 'Sessions')
  await node.kill()
})

test('topics', async () => {
  const page = await openPage(address)
  await visit(page, 'tree', 'topics', 'power_kw', 'Help')
  await press(page, 'Help')
  await dialog(page).getByRole('link', { name: 'The console' }).click()
  await inspect(page, 'help-console', 'Every node serves')
  await dialog(page).getByRole('link', { name: 'Shortcuts' }).click()
  await inspect(page, 'help-shortcuts', 'Show this help')
  await page.keyboard.press('Escape')
  await visit(page, 'record', `${PUMP}/state`, 'values seen', 'Compare', 'Chart', 'Edit')
  await go(page, `${PUMP}/config`)
  await see(page.getByRole('region'), 'target_flow')
  await press(page, 'Edit')
  await enter(dialog(page), { Payload: '{"target_flow":200,5}', 'Content type': '' }, 'Save')
  await inspect(page, 'edit-question', 'This is not JSON')
  await enter(dialog(page), { Payload: '{"target_flow":200}' })
  await write(nodes[0], [{ topic: 'sites/lisbon/pump-1/config', json: { target_flow: 140 } }])
  await press(page, 'Save')
  await inspect(page, 'edit-conflict', 'Not saved')
  await press(page, 'Cancel')
  await visit(page, 'branch', 'topics/sites/osaka', 'This branch', 'Delete…')
  await press(page, 'Delete…')
  await press(dialog(page), 'Delete')
  await inspect(page, 'undo', /^Undo$/)
  await press(page, 'Undo')
})

test('the table', async () => {
  const page = await openPage(address)
  await visit(page, 'table-start', 'table', 'Choose the objects')
  await visit(page, 'table-empty', 'table?filter=sites/%2B/%2B&$.state.flow=high', 'No object matches')
  const doubtful = new URLSearchParams({
    filter: 'sites/+/+',
    where: "topic[1] == 'lisbon' || $.state > 0",
    functions: 'time($.state)',
    order_by: '$.state.flow\ntime($.state)',
    limit: '2',
  })
  await visit(page, 'table-doubts', `table?${doubtful}`, 'cannot be judged', 'Examples')
  await press(page, 'Columns')
  await press(page, 'Add a function…')
  await inspect(page, 'table-function', 'Such as time(')
  await page.keyboard.press('Escape')
  await visit(page, 'table', 'table/sites', '12 objects')
  await page.setViewportSize({ width: 360, height: 740 })
  await press(page, 'Query and tools')
  await inspect(page, 'table-unfolded', 'Export CSV')
  await page.getByRole('gridcell').first().dblclick()
  await inspect(page, 'table-edit', 'Changes the topic')
})

test('alerts', async () => {
  const page = await openPage(`${address}#/alerts`)
  await see(page, 'Definitions')
  await visit(page, 'alerts', 'alerts', 'osaka/boiler-1', 'Delete…')
  await go(page, `table?${new URLSearchParams({ filter: 'sites/+/+', where: '$.state.power_kw > 5' })}`)
  await page.getByRole('img', { name: 'Raised: high-power' }).first().waitFor()
  await inspect(page, 'table-marks', /^Live$/)
  await press(page, 'Alert on this')
  await inspect(page, 'alert-new', /match(es)? now/)
})

test('history', async () => {
  await api('DELETE', 'topics?filter=sites/nairobi/%23')
  const page = await openPage(address)
  await visit(page, 'no-history', 'history/about', 'No history is kept here', 'New history')
  await visit(page, 'deletions', 'history?show=deletions', 'topics deleted', 'Undo…')
  await visit(page, 'earlier-tree', 'history/sites/lisbon/pump-1?show=tree', 'target_flow')
  await visit(page, 'histories', 'history?show=settings', 'sites/#')
  await visit(page, 'changes', 'history', 'power_kw')
  await visit(page, 'values', 'history/sites/lisbon/pump-1/state', 'Maximum:', 'Compare')
})

test('search, watch, sessions and groups', async () => {
  const page = await openPage(address)
  await visit(page, 'search', 'search?contains=pump', 'sites/lisbon')
  await go(page, 'watch')
  await page.locator('tbody tr').nth(20).waitFor()
  await press(page, 'Pause')
  await visit(page, 'watch', 'watch', 'Paused', 'Publish…')
  await visit(page, 'sessions', 'sessions', 'worker-1')
  await visit(page, 'session', 'sessions/lisbon-pump-1', '/commands', 'End session…')
  await visit(page, 'groups', 'groups', 'worker-1')
  await visit(page, 'sinks', 'sinks', 'No sinks', 'New sink')
})

test('keep rules and a source', async () => {
  await api('PUT', 'sources/ttn?try=false', { filters: ['v3/#'], from: nodes[0].url.replace('http', 'mqtt'), paused: true })
  const page = await openPage(address)
  await visit(page, 'keep', 'keep', 'readings', 'New rule')
  await visit(page, 'sources', 'sources', 'v3/#', 'Edit')
  await api('DELETE', 'sources/ttn')
})

test('a sink with a dead letter, a dropped message and a failing item', async () => {
  const settings = { filters: ['alarms/#'], to: `${nodes[0].url}/absent`, batch_items: 50, headers: { 'x-tenant': 'lisbon' } }
  await api('PUT', 'sinks/alerts?try=false', settings)
  await write(nodes[0], [
    { topic: 'alarms/pump-1', payload: 'dry', qos: 1 },
    { topic: 'alarms/pump-2', payload: 'hot', qos: 1 },
  ])
  await api('POST', 'publish', [
    { topic: 'alarms/pump-2', payload: 'cold', qos: 1, retain: true, timestamp: (Date.now() - 60_000) * 1000 },
  ])
  const page = await openPage(`${address}#/sinks`)
  await press(page, 'Skip…')
  await inspect(page, 'sink-skip', 'alarms/pump-1')
  await press(dialog(page), 'Skip item')
  await visit(page, 'sink', 'sinks', 'stored at', 'Edit', 'Send again…')
  await api('DELETE', 'sinks/alerts')
})

test('a group without workers, with a dead letter', async () => {
  await api('PUT', 'groups/billing/policy', { idle_timeout_s: 7200 })
  const hung = await mqtt.connectAsync(`${nodes[0].url.replace('http', 'ws')}/mqtt`, { reconnectPeriod: 0 })
  hung.handleMessage = () => {}
  await hung.subscribeAsync('$share/billing/invoices/#', { qos: 1 })
  await write(nodes[0], [{ topic: 'invoices/7', payload: '1', qos: 1 }])
  const page = await openPage(`${address}#/groups?contains=billing`)
  await press(page, 'Skip…')
  await press(dialog(page), 'Skip message')
  hung.end(true)
  await see(page, 'the group ends in')
  await visit(page, 'idle-group', 'groups?contains=billing', 'stored at', 'Edit')
  await api('DELETE', 'groups/billing/policy')
})

test('views and sync', async () => {
  await makeConflict(nodes[0], 'kitchen/lamp', [
    { on: true, level: 80 },
    { on: false, level: 80 },
  ])
  await api('PUT', 'sync/jobs/to-office', { database: 'home', remote: `${nodes[1].url}/couch/absent` })
  const page = await openPage(address)
  await visit(page, 'views', 'views', 'power')
  await visit(page, 'view-groups', 'views/power?show=level-1', 'Maximum')
  await visit(page, 'view', 'views/power', 'sites/lisbon')
  await press(page, 'Edit')
  await enter(dialog(page), { Condition: '$.temp >> 3' }, 'Preview')
  await inspect(page, 'view-mistake', '1: $.temp')
  await enter(dialog(page), { Condition: '$.temp > 3' }, 'Preview')
  await inspect(page, 'view-preview', 'records tried')
  await press(page, 'Cancel')
  await visit(page, 'databases', 'sync', '/couch/home', 'Edit')
  await visit(page, 'jobs', 'sync/jobs', 'to-office', 'Edit')
  await visit(page, 'conflicts', 'sync/conflicts', 'Keep this one', 'Merge…')
})

test('security', async () => {
  await createAdmin(nodes, 'correct horse', 'observe')
  await api('PUT', 'security/roles/demo', { rules: ['allow read,write sites/#', 'allow write maintenance/#'] })
  await api('PUT', 'security/users/ana', { roles: ['demo'], password: 'correct horse', attributes: { city: 'lisbon' } })
  const page = await openPage(address, { isSignedOut: true })
  await visit(page, 'sign-in', 'security', 'Or a token')
  await enter(dialog(page), { User: 'ana', Password: 'correct horse' }, 'Sign in')
  await visit(page, 'missing-right', 'security', 'Sign in as another user', 'ana')
  await press(page, 'Sign in as another user')
  await enter(dialog(page), { User: 'admin', Password: 'correct horse' }, 'Sign in')
  await visit(page, 'mode', 'security', 'current mode', 'Set enforce…')
  await visit(page, 'users', 'security/users', 'enabled', 'Edit')
  await visit(page, 'found-users', 'security/users?attribute=lisbon', '1 of 2 users')
  await visit(page, 'roles', 'security/roles', 'allow write', 'Edit')
  await visit(page, 'tokens', 'security/tokens', 'used by this page', 'New token')
  await go(page, 'security/check')
  await enter(page, { User: 'ana', Topic: 'sites/osaka' }, 'Check')
  await inspect(page, 'check', 'allowed')
  await visit(page, 'refusals', 'security/refusals', 'anonymous')
})

test('the cluster as its nodes fail', async () => {
  const page = await openPage(address)
  await visit(page, 'cluster', 'cluster', '1 node may fail', 'Commands', 'Add a node…')
  await see(page.locator('[data-title=Parts]').nth(2), /\d\sMiB, /)
  await nodes[2].kill()
  await inspect(page, 'alarm', 'What to do')
  await nodes[1].kill()
  await go(page, `${PUMP}/state`)
  await see(page, 'Written by')
  await inspect(page, 'no-quorum', 'No quorum.')
  // The playground ends with its last node.
  await page.context().setOffline(true)
  await inspect(page, 'lost', 'No node answers.')
})
