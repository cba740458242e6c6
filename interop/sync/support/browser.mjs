// Chromium.

import { once } from 'node:events'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'

import { chromium } from 'playwright-core'

import { PATIENCE_MS } from '../../support/check.mjs'
import { freePort } from '../../support/sandbox.mjs'

/**
 * Opens a page whose uncaught errors fail the check.
 *
 * @param {number} port
 */
export async function openPage(port) {
  // IndexedDB is on disk only in a persistent context.
  const options = { executablePath: process.env.CHROMIUM, viewport: { width: 1040, height: 510 } }
  const [page] = (await chromium.launchPersistentContext('', options)).pages()
  page.setDefaultTimeout(PATIENCE_MS)
  page.on('pageerror', (error) => {
    // See the handler of unhandled rejections in pouch.mjs.
    if (!error.stack?.includes('._info ')) throw error
  })
  await page.goto(`http://localhost:${port}`)
  return page
}

/** Opens an empty page with the global `PouchDB`. */
export async function openPouchPage() {
  const port = await freePort()
  await once(createServer((_, response) => response.end('<!doctype html>')).listen(port, '127.0.0.1'), 'listening')
  const page = await openPage(port)
  await page.addScriptTag({ path: createRequire(import.meta.url).resolve('pouchdb/dist/pouchdb.min.js') })
  return page
}
