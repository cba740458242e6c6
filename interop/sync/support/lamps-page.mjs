// Operates the page of `examples/lamps`.

import { serve } from '../../../examples/lamps/serve.mjs'
import { becomes } from '../../support/check.mjs'
import { freePort } from '../../support/sandbox.mjs'
import { openPage } from './browser.mjs'
import { Link } from './link.mjs'

/** @param {import('../../support/cluster.mjs').Node} node */
export async function openLamps(node) {
  const port = await freePort()
  const [files, database] = [await Link.open([port]), await Link.open([node.ports.http])]
  await serve(port, database.home)
  const page = await openPage(files.port)
  await page.evaluate(() => navigator.serviceWorker.ready)

  return {
    page,
    /**
     * Connects or disconnects both the web server and Banyan.
     *
     * @param {boolean} online
     */
    async setOnline(online) {
      for (const link of [files, database]) link[online ? 'heal' : 'cut']()
      await page.getByRole('status').getByText(online ? 'Online' : 'Offline').waitFor()
    },
    /** @param {string} name */
    lamp(name) {
      const card = page.getByRole('region', { name })
      return {
        toggle: () => card.getByRole('switch').click(),
        dim: (/** @type {number} */ brightness) => card.getByRole('slider').fill(String(brightness)),
        keep: (/** @type {string} */ name) => card.getByRole('button', { name }).click(),
        /**
         * Waits for the state, followed by the choices of a conflict.
         *
         * @param {string[]} texts
         */
        shows: (...texts) => becomes(() => card.locator('.state, button').allTextContents(), texts),
      }
    },
  }
}
