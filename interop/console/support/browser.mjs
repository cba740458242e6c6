// The console in Chromium, and the steps that several tests take in it.

import assert from 'node:assert/strict'

import { chromium } from 'playwright-core'

import { PATIENCE_MS } from '../../support/check.mjs'
import { tokens } from '../../support/http.mjs'

/** @import { BrowserContextOptions, Locator, Page, Request } from 'playwright-core' */

export const browser = await chromium.launch({ executablePath: process.env.CHROMIUM })

/** @type {string[]} */
const errors = []

/**
 * After `createAdmin`, the page is signed in as that user, unless `isSignedOut`.
 *
 * @type {(url: string, options?: BrowserContextOptions & { isSignedOut?: boolean }) => Promise<Page>}
 */
export async function openPage(url, { isSignedOut, ...options } = {}) {
  const context = await browser.newContext({ viewport: { width: 1440, height: 900 }, ...options })
  context.setDefaultTimeout(PATIENCE_MS)
  context.on('weberror', (error) => errors.push(String(error.error().stack)))
  context.on('console', (message) => /Content Security Policy|Trusted/.test(message.text()) && errors.push(message.text()))
  const token = tokens.get(new URL(url).origin)
  if (token && !isSignedOut) {
    // The blank page of a new tab has no storage.
    await context.addInitScript((text) => location.host && sessionStorage.setItem('banyan-token', text), token)
  }
  const page = await context.newPage()
  await page.goto(url)
  return page
}

/** Closes all pages. Fails if one of them has thrown an error or violated its content security policy. */
export async function closePages() {
  await Promise.all(browser.contexts().map((context) => context.close()))
  assert.deepEqual(errors.splice(0), [])
}

/** @type {(page: Page, route: string) => Promise<unknown>} */
export const go = (page, route) => page.goto(new URL(`#/${route}`, page.url()).href)

/**
 * Waits until the page has all modules, and no longer depends on its node.
 *
 * @type {(page: Page) => Promise<unknown>}
 */
export const fullyLoaded = (page) => page.locator('body[data-loaded]').waitFor()

/** @type {(within: Page | Locator, text: string | RegExp) => Promise<void>} */
export const see = (within, text) => within.getByText(text).filter({ visible: true }).first().waitFor()

/** @type {(within: Page | Locator, name: string) => Promise<void>} */
export const press = (within, name) => within.getByRole('button', { name, exact: true }).first().click()

/** @type {(page: Page) => Locator} */
export const dialog = (page) => page.getByRole('dialog').last()

/** @type {(page: Page, topic: string) => Locator} */
export const row = (page, topic) => page.getByRole('row').filter({ has: page.getByTitle(topic, { exact: true }) })

/** @type {(within: Page | Locator, values: Record<string, string>, button?: string) => Promise<void>} */
export async function enter(within, values, button) {
  for (const [label, value] of Object.entries(values)) await within.getByLabel(label, { exact: true }).fill(value)
  if (button) await press(within, button)
}

/**
 * Holds back the first request that `matches`, until `action` has run.
 *
 * @type {(page: Page, matches: (request: Request) => boolean, action: () => Promise<unknown>) => Promise<void>}
 */
export async function before(page, matches, action) {
  let isFirst = true
  await page.route('**/v1/**', async (route) => {
    if (!isFirst || !matches(route.request())) return route.continue()
    isFirst = false
    await action()
    await route.continue()
    // While there is a route, Playwright answers the preflights of CORS itself.
    await page.unrouteAll({ behavior: 'ignoreErrors' })
  })
}

/**
 * Presses a button, and returns the path of the file that it saves.
 *
 * @type {(page: Page, button: string) => Promise<string>}
 */
export async function download(page, button) {
  const [file] = await Promise.all([page.waitForEvent('download'), press(page, button)])
  return file.path()
}
