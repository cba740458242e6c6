// Makes the screenshot of the manual, in the folder SCREENSHOTS. It shows the default ports, which must be free.

import assert from 'node:assert/strict'
import { once } from 'node:events'

import { eventually } from '../support/check.mjs'
import { call } from '../support/http.mjs'
import { directory, launch } from '../support/sandbox.mjs'
import { closePages, openPage, row, see } from './support/browser.mjs'

const NODE = 'http://127.0.0.1:8080'

const playground = launch('banyan', ['playground', '--demo'], ['ignore', 'pipe', 'inherit'])
let output = ''
playground.stdout?.on('data', (text) => (output += text))
await eventually(() => assert.match(output, /^Console: /m))
assert(output.includes(`Console: ${NODE}/`), `the default ports are in use: ${output}`)
await eventually(async () => assert.equal((await call('GET', `${NODE}/v1/topics?filter=sites/+/+/+&count=true`)).count, 36))
// A page that was served before its node knew the others asks for a reload.
const policy = async () => (await fetch(`${NODE}/console/`)).headers.get('content-security-policy') ?? ''
await eventually(async () => assert.match(await policy(), /:8081.*:8082/))

const page = await openPage(NODE, { viewport: { width: 1280, height: 852 }, deviceScaleFactor: 1.5 })
await row(page, 'sites/lisbon/pump-1/state').click()
await page.getByRole('treegrid').blur()
await see(page, /^([6-9]|\d\d+) values seen/)
await page.screenshot({ path: `${process.env.SCREENSHOTS ?? directory}/console.png`, caret: 'initial' })
await closePages()
playground.kill('SIGINT')
await once(playground, 'exit')
process.exit()
