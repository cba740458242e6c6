// Makes the screenshot of the README, in the folder SCREENSHOTS.

import { directory } from '../support/sandbox.mjs'
import { closePages, openPage, row, see } from './support/browser.mjs'
import { startDemo } from './support/data.mjs'

const { address } = await startDemo()
const page = await openPage(address, { viewport: { width: 1280, height: 852 }, deviceScaleFactor: 1.5 })
await row(page, 'sites/lisbon/pump-1/state').click()
await page.getByRole('treegrid').blur()
await see(page, /^([6-9]|\d\d+) values seen/)
await page.screenshot({ path: `${process.env.SCREENSHOTS ?? directory}/console.png`, caret: 'initial' })
await closePages()
process.exit()
