// Uses the page of `examples/lamps` in Chromium.

import assert from 'node:assert/strict'
import { join } from 'node:path'

import { becomes, step } from '../support/check.mjs'
import { startCluster } from '../support/cluster.mjs'
import { directory } from '../support/sandbox.mjs'
import { openLamps } from './support/lamps-page.mjs'
import { publish, subscriberLog } from './support/mosquitto.mjs'

const LAMPS = {
  'bedroom/bedside': { on: true, brightness: 25 },
  'garden/path': { on: false, brightness: 60 },
  'hall/stairs': { on: true, brightness: 100 },
  'kitchen/ceiling': { on: true, brightness: 80 },
  'lounge/sofa': { on: true, brightness: 55 },
  'study/desk': { on: false, brightness: 90 },
}

const [node] = await startCluster('a', 1)
const log = await subscriberLog(node, 'home/kitchen/ceiling')
const { page, lamp, setOnline } = await openLamps(node)
const kitchen = lamp('kitchen ceiling')

/** @param {string} name */
const screenshot = (name) => page.locator('html').screenshot({ path: join(process.env.SCREENSHOTS ?? directory, name), animations: 'disabled' })

await step('the page shows the values of devices', async () => {
  await page.getByText('No lamps yet').waitFor()
  await publish(node, 'home/hall/temperature', 21.5)
  for (const [id, value] of Object.entries(LAMPS)) await publish(node, `home/${id}`, value)
  await lamp('study desk').shows('Off, 90 %')
  await becomes(() => page.getByRole('region').count(), 6)
})

await step('the device receives an edit', async () => {
  await kitchen.dim(70)
  await becomes(() => log.at(-1), { on: true, brightness: 70 })
})

await step('offline edits survive an offline reload', async () => {
  await setOnline(false)
  await kitchen.dim(50)
  await kitchen.dim(30)
  await kitchen.shows('On, 30 %')
  await page.reload()
  await kitchen.shows('On, 30 %')
  await page.getByText('Offline').waitFor()
  await page.emulateMedia({ colorScheme: 'dark' })
  await screenshot('offline.png')
  await page.emulateMedia({ colorScheme: 'light' })
})

await step('the user resolves a conflict', async () => {
  await publish(node, 'home/kitchen/ceiling', { on: false, brightness: 70 })
  await setOnline(true)
  await kitchen.shows('On, 30 %', 'On, 30 %', 'Off, 70 %')
  await screenshot('conflict.png')
  await kitchen.keep('On, 30 %')
  await kitchen.shows('On, 30 %')
  await becomes(() => log.at(-1), { on: true, brightness: 30 })
  await becomes(async () => (await node.get('sync/conflicts')).items, [])
})

await step('a deleted topic leaves the page', async () => {
  await publish(node, 'home/kitchen/ceiling', null)
  await kitchen.shows()
  assert.equal(await page.textContent('#error'), '')
})
process.exit()
