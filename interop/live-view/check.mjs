// Starts a cluster and Chromium, kills the node of the page, and compares both tables with a query.

import assert from 'node:assert/strict'

import { chromium } from 'playwright-core'

import { VIEW, call, change } from '../../examples/live-view/plant.mjs'
import { serve } from '../../examples/live-view/serve.mjs'
import { becomes, PATIENCE_MS } from '../support/check.mjs'
import { startCluster, untilUpgraded } from '../support/cluster.mjs'
import { freePort } from '../support/sandbox.mjs'

/** @import { Page } from 'playwright-core' */

const { SCREENSHOTS } = process.env
const nodes = await startCluster('live-view', 3)
await untilUpgraded(nodes)
const NODES = nodes.map(({ url }) => new URL(url).host)
const SURVIVORS = NODES.slice(1)

/** @type {(page: Page, step: string) => Promise<void>} */
async function compare(page, step) {
  /** @type {{items: {topic: string, key: number, value: number}[]}} */
  const { items } = await call(SURVIVORS, 'GET', 'views/hot/rows?order=desc')
  const expected = items.flatMap(({ topic, key, value }) => [topic, String(value), key.toFixed(1), ''])
  assert(items.length > 0)
  for (const id of ['events', 'mqtt']) {
    await becomes(() => page.locator(`#${id}.live tbody td`).allTextContents(), expected)
    console.log(`${step}: ${id} equals the query, ${items.length} rows, ${await page.textContent(`#${id} .status`)}`)
  }
}

/** @param {number} count */
async function write(count) {
  for (let done = 0; done < count; done += 20) await change(SURVIVORS, 20)
}

/** @type {(page: Page) => Promise<void>} */
async function check(page) {
  await call(NODES, 'PUT', 'views/hot', VIEW)
  await call(NODES, 'PUT', 'topics/plant/south/kiln-1', { temp: 90, load: 70 })
  await page.goto(await serve(await freePort(), NODES))
  await write(5000)
  await compare(page, '5,000 changes')
  assert.equal(await page.getByText(`live from ${NODES[0]}`).count(), 2)

  // The frozen node cannot report these two changes, and no later write would repair a table that misses them.
  nodes[0].process?.kill('SIGSTOP')
  await call(SURVIVORS, 'PUT', 'topics/plant/south/kiln-1', { temp: 20, load: 0 })
  await call(SURVIVORS, 'PUT', 'topics/plant/south/kiln-2', { temp: 97.5, load: 100 })
  await nodes[0].kill()
  await write(5000)
  await compare(page, 'node killed, 10,000 changes')
  if (SCREENSHOTS) await page.screenshot({ path: `${SCREENSHOTS}/screenshot.png`, fullPage: true })

  await call(SURVIVORS, 'PUT', 'views/hot', { ...VIEW, where: '$.temp >= 95' })
  await becomes(async () => Boolean((await call(SURVIVORS, 'GET', 'views/hot')).replacement), false)
  await compare(page, 'view replaced')
}

const browser = await chromium.launch({ executablePath: process.env.CHROMIUM })
const page = await browser.newPage({ viewport: { width: 1040, height: 480 } })
page.setDefaultTimeout(PATIENCE_MS)
await check(page)
assert.deepEqual(await page.pageErrors(), [])
process.exit()
