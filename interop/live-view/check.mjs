// Starts a cluster and Chromium, kills the node of the page, and compares both tables with a query.

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { on } from 'node:events'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'

import { chromium } from 'playwright-core'

import { VIEW, call, change } from '../../examples/live-view/plant.mjs'
import { serve } from '../../examples/live-view/serve.mjs'

/** @import { Page } from 'playwright-core' */

const { SCREENSHOTS } = process.env
const NODES = ['127.0.0.1:21110', '127.0.0.1:21111', '127.0.0.1:21112']
const SURVIVORS = NODES.slice(1)

/** @param {NodeJS.ReadableStream} output of the playground */
async function firstNodePid(output) {
  for await (const [line] of on(createInterface(output), 'line', { close: ['close'] })) {
    const match = /^ +1 +(\d+) /.exec(line)
    if (match) return Number(match[1])
  }
  throw new Error('the playground did not start')
}

/** @type {(page: Page, step: string) => Promise<void>} */
async function compare(page, step) {
  /** @type {{items: {topic: string, key: number, value: number}[]}} */
  const { items } = await call(SURVIVORS, 'GET', 'views/hot/rows?order=desc')
  const expected = items.flatMap(({ topic, key, value }) => [topic, String(value), key.toFixed(1), ''])
  assert(items.length > 0)
  for (const id of ['events', 'mqtt']) {
    const cells = () => page.locator(`#${id}.live tbody td`).allTextContents()
    const deadline = Date.now() + 30_000
    while (Date.now() < deadline && !isDeepStrictEqual(await cells(), expected)) await sleep(100)
    assert.deepEqual(await cells(), expected)
    console.log(`${step}: ${id} equals the query, ${items.length} rows, ${await page.textContent(`#${id} .status`)}`)
  }
}

/** @param {number} count */
async function write(count) {
  for (let done = 0; done < count; done += 20) await change(SURVIVORS, 20)
}

/** @type {(page: Page, pid: number) => Promise<void>} */
async function check(page, pid) {
  await call(NODES, 'PUT', 'views/hot', VIEW)
  await call(NODES, 'PUT', 'topics/plant/south/kiln-1', { temp: 90, load: 70 })
  await page.goto(await serve(21130, NODES))
  await write(5000)
  await compare(page, '5,000 changes')
  assert.equal(await page.getByText(`live from ${NODES[0]}`).count(), 2)

  // The frozen node cannot report these two changes, and no later write would repair a table that misses them.
  process.kill(pid, 'SIGSTOP')
  try {
    await call(SURVIVORS, 'PUT', 'topics/plant/south/kiln-1', { temp: 20, load: 0 })
    await call(SURVIVORS, 'PUT', 'topics/plant/south/kiln-2', { temp: 97.5, load: 100 })
  } finally {
    process.kill(pid, 'SIGKILL')
  }
  await write(5000)
  await compare(page, 'node killed, 10,000 changes')
  if (SCREENSHOTS) await page.screenshot({ path: `${SCREENSHOTS}/screenshot.png`, fullPage: true })

  await call(SURVIVORS, 'PUT', 'views/hot', { ...VIEW, where: '$.temp >= 95' })
  while ((await call(SURVIVORS, 'GET', 'views/hot')).replacement) await sleep(100)
  await compare(page, 'view replaced')
}

const browser = await chromium.launch({ executablePath: process.env.CHROMIUM })
const ports = ['--mqtt=21100', '--http=21110', '--peer=21120']
const playground = spawn('banyan', ['playground', '--ephemeral', ...ports], { stdio: ['ignore', 'pipe', 'inherit'] })
try {
  const pid = await firstNodePid(playground.stdout)
  const page = await browser.newPage({ viewport: { width: 1040, height: 480 } })
  await check(page, pid)
  assert.deepEqual(await page.pageErrors(), [])
} finally {
  playground.kill()
  await browser.close()
}
