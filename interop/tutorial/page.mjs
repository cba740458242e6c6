// Uses the page of the tutorial in Chromium, as both customers. commands.py has started the application, and runs
// this file in the reader's folder.

import assert from 'node:assert/strict'
import { readFileSync, symlinkSync } from 'node:fs'
import { resolve } from 'node:path'

import { chromium } from 'playwright-core'

import { becomes, eventually, PATIENCE_MS, step } from '../support/check.mjs'
import { directory, kill, launch } from '../support/sandbox.mjs'

/** @import { Page } from 'playwright-core' */

/** @type {{ example: string, log: string, nodes: Record<string, number> }} */
const running = JSON.parse(process.argv[2])
const { SCREENSHOTS } = process.env
const browser = await chromium.launch({ executablePath: process.env.CHROMIUM })
/** @type {Map<Page, string>} the port of the node to which each page has connected last */
const ports = new Map()

/** @param {string} user */
const passwordOf = (user) => readFileSync(`secrets/${user}`, 'utf8').trim()
/** @type {(file: string, ...parameters: string[]) => ReturnType<typeof launch>} */
const start = (file, ...parameters) =>
  launch('node', [`${running.example}/${file}`, ...parameters], ['ignore', 'ignore', 'inherit'])
/** @type {(page: Page, name: string) => ReturnType<Page['locator']>} */
const row = (page, name) => page.locator('tbody tr', { hasText: name })
/** @param {Page} page */
const vehicles = async (page) => (await page.locator('tbody th').allTextContents()).sort()
// The steps of the tutorial have already raised and ended an alert.
const logStart = readFileSync(running.log, 'utf8').length
/** @param {string} line */
const webhookPrints = (line) =>
  eventually(() => assert(readFileSync(running.log, 'utf8').includes(`webhook: ${line}`, logStart), line))

/** @type {(user: string, method: string, path: string, value?: unknown) => Promise<Response>} */
function request(user, method, path, value) {
  const headers = { Authorization: `Basic ${btoa(`${user}:${passwordOf(user)}`)}`, 'Content-Type': 'application/json' }
  return fetch(`http://127.0.0.1:8080/v1/${path}`, { method, headers, body: JSON.stringify(value) })
}

/** @param {unknown} state */
const writeAsVan1 = async (state) => assert((await request('van-1', 'PUT', 'topics/fleet/acme/van-1/state', state)).ok)

async function open() {
  const page = await browser.newPage({ viewport: { width: 872, height: 200 }, deviceScaleFactor: 1.5 })
  page.setDefaultTimeout(PATIENCE_MS)
  page.on('pageerror', assert.ifError).on('dialog', (dialog) => assert.fail(dialog.message()))
  page.on('websocket', (socket) => ports.set(page, new URL(socket.url()).port))
  await page.goto('http://localhost:3000')
  return page
}

/** @type {(page: Page, user: string, password?: string) => Promise<void>} */
async function signIn(page, user, password = passwordOf(user)) {
  await page.getByLabel('Customer').fill(user)
  await page.getByLabel('Password').fill(password)
  await page.getByRole('button', { name: 'Sign in' }).click()
}

/** @type {(page: Page, name: string, limit: string, progress: string) => Promise<void>} */
async function showsLimit(page, name, limit, progress) {
  const cell = row(page, name).locator('.limit')
  await becomes(
    async () => [await cell.locator('select').inputValue(), await cell.locator('small').textContent()],
    [limit, progress],
  )
}

/** @type {(page: Page, name: string, limit: string, progress: string) => Promise<void>} */
async function setLimit(page, name, limit, progress) {
  await page.getByLabel(`Speed limit of ${name}`).selectOption(limit)
  await showsLimit(page, name, limit, progress)
}

/** @type {(page: Page, name: string) => Promise<void>} */
async function seesDriving(page, name) {
  const speed = () => row(page, name).locator('.speed').textContent()
  const former = await speed()
  await eventually(async () => assert.notEqual(await speed(), former))
}

/** @type {(page: Page, name: string) => Promise<void>} */
async function checkLayouts(page, name) {
  for (const [suffix, width, colorScheme] of /** @type {const} */ ([
    ['-phone-dark', 360, 'dark'],
    ['-phone', 360, 'light'],
    ['-dark', 872, 'dark'],
    ['', 872, 'light'],
  ])) {
    await page.setViewportSize({ width, height: 200 })
    await page.emulateMedia({ colorScheme })
    assert.equal(await page.evaluate('document.documentElement.scrollWidth'), width)
    if (SCREENSHOTS) await page.screenshot({ path: `${SCREENSHOTS}/${name}${suffix}.png`, fullPage: true })
  }
}

// The programs read the secrets in their working directory.
symlinkSync(resolve('secrets'), `${directory}/secrets`)
const firstVan = start('vehicle.mjs', 'acme', 'van-1')
const [acme, globex] = [await open(), await open()]

await step('a wrong password is refused', async () => {
  await signIn(acme, 'acme', passwordOf('globex'))
  await acme.getByText('Wrong customer or password.').waitFor()
  await checkLayouts(acme, 'sign-in')
})
await step('each customer sees only its own vehicles, live and sorted by battery', async () => {
  await signIn(acme, 'acme')
  await signIn(globex, 'globex')
  await becomes(() => vehicles(acme), ['van-1 online', 'van-2 online', 'van-3 online', 'van-4 online', 'van-5 online'])
  await becomes(() => vehicles(globex), ['truck-1 online', 'truck-2 online'])
  const batteries = (await acme.locator('td.battery').allTextContents()).map(parseFloat)
  assert.deepEqual(
    batteries,
    [...batteries].sort((a, b) => a - b),
  )
  await Promise.all([seesDriving(acme, 'van-5'), seesDriving(globex, 'truck-1')])
})
await step('each user is limited to its own topics', async () => {
  for (const [user, method, topic] of [
    ['globex', 'GET', 'van-5/state'],
    ['globex', 'PUT', 'van-5/desired'],
    ['acme', 'PUT', 'van-5/reported'],
    ['van-2', 'PUT', 'van-5/state'],
    ['van-5', 'PUT', 'van-5/desired'],
    ['van-5', 'PUT', 'van-5/presence'],
    ['van-5', 'PUT', 'van-5/alerts/low-battery'],
  ]) {
    const { status } = await request(user, method, `topics/fleet/acme/${topic}`, method === 'PUT' ? {} : undefined)
    assert.equal(status, 403, `${user}: ${method} ${topic}`)
  }
})
await step('vehicles report the settings of banyanctl and of the page, and the history names the writer', async () => {
  await showsLimit(acme, 'van-5', '50', 'applied')
  await showsLimit(globex, 'truck-2', '50', 'applied')
  await setLimit(acme, 'van-5', '130', 'applied')
  /** @type {{ items: { user: string, json?: unknown, payload?: string }[] }} */
  const { items } = await (await request('acme', 'GET', 'history?topic=fleet/acme/van-5/desired')).json()
  const changes = items.map(({ user, json, payload }) => `${user} ${payload ?? JSON.stringify(json)}`)
  assert.deepEqual(changes.slice(-2), ['admin {"speedLimit":50}', 'acme {"speedLimit":130}'])
})
await step('a stopped vehicle is offline, and applies a setting when it returns', async () => {
  await kill(firstVan)
  await row(acme, 'van-1 offline').waitFor()
  await setLimit(acme, 'van-1', '80', 'waiting')
  if (SCREENSHOTS) await acme.locator('mark').first().waitFor()
  await checkLayouts(acme, 'fleet')
  const van = start('vehicle.mjs', 'acme', 'van-1')
  await row(acme, 'van-1 online').waitFor()
  await showsLimit(acme, 'van-1', '80', 'applied')
  await kill(van)
  await row(acme, 'van-1 offline').waitFor()
})
await step('the alert of a low battery reaches the page and the webhook, and ends', async () => {
  await writeAsVan1({ battery: 1 })
  await becomes(() => acme.locator('tbody th').first().textContent(), 'van-1 offline')
  await row(acme, 'van-1').getByText('Battery low').waitFor()
  await webhookPrints('value fleet/acme/van-1/alerts/low-battery {"since":')
  await writeAsVan1({ battery: 90 })
  await row(acme, 'van-1').getByText('Battery low').waitFor({ state: 'detached' })
  await webhookPrints('deletion fleet/acme/van-1/alerts/low-battery')
})
await step('the webhook refuses a wrong signature', async () => {
  const headers = { 'webhook-id': '1', 'webhook-timestamp': `${Math.floor(Date.now() / 1000)}`, 'webhook-signature': 'v1,AAAA' }
  assert.equal((await fetch('http://127.0.0.1:3001/alerts', { method: 'POST', headers, body: '[]' })).status, 401)
})
await step("a vehicle's text stays text, and values of other types leave the table intact", async () => {
  const place = '<img src=x onerror=alert(1)>'
  await writeAsVan1({ battery: 50, place })
  await becomes(() => row(acme, 'van-1').locator('.place').textContent(), place)
  await writeAsVan1({ battery: [], place: { toString: 1 } })
  await becomes(() => row(acme, 'van-1').locator('.place').textContent(), '–')
})
await step("after the page's node is killed, vehicles, alert, sink and page continue", async () => {
  const port = String(ports.get(acme))
  process.kill(running.nodes[port], 'SIGKILL')
  await eventually(() => assert.notEqual(ports.get(acme), port))
  await acme.getByText('Live', { exact: true }).waitFor()
  await setLimit(acme, 'van-3', '80', 'applied')
  for (const name of ['van-2', 'van-3', 'van-4', 'van-5']) await seesDriving(acme, name)
  const lines = () => readFileSync(running.log, 'utf8').split('webhook: value fleet/acme/van-1/alerts/').length
  const former = lines()
  start('vehicle.mjs', 'acme', 'van-1', '18')
  await row(acme, 'van-1 online').getByText('Battery low').waitFor()
  await eventually(() => assert(lines() > former))
})
process.exit()
