// Programs that use the libraries: in Node.js, Chromium and Python. Each has its own relay to the nodes.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'

import { build } from 'esbuild'
import { chromium } from 'playwright-core'

import { PATIENCE_MS } from '../../support/check.mjs'
import { freePort, launch } from '../../support/sandbox.mjs'
import { Relay } from './relay.mjs'

export const root = fileURLToPath(new URL('../../..', import.meta.url))
const here = `${root}interop/live/support`
export const python = ['env', `PYTHONPATH=${root}clients/python`, 'python3']

function inProcess(program, ...parameters) {
  const { stdin, stdout, stderr } = launch(program, parameters, 'pipe')
  // Both languages only print some uncaught errors.
  stderr.on('data', (text) => {
    process.stderr.write(text)
    process.exitCode = 1
  })
  const answers = createInterface(stdout)[Symbol.asyncIterator]()
  async function perform(line) {
    stdin.write(`${line}\n`)
    return (await answers.next()).value
  }
  return { perform }
}

/** Serves the result of `contentOf(path)`. Returns the origin. */
export async function serve(contentOf) {
  const port = await freePort()
  const server = createServer(({ url }, response) => {
    response.setHeader('Content-Type', url.endsWith('.js') ? 'text/javascript' : url.endsWith('.css') ? 'text/css' : 'text/html')
    response.end(url === '/favicon.ico' ? '' : contentOf(url))
  })
  await once(server.listen(port, '127.0.0.1'), 'listening')
  return `http://localhost:${port}`
}

export async function newPage(options) {
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM })
  const page = await browser.newPage(options)
  page.setDefaultTimeout(PATIENCE_MS)
  return page.on('pageerror', assert.ifError)
}

async function inChromium() {
  const { outputFiles } = await build({ entryPoints: [`${here}/driver.mjs`], bundle: true, format: 'esm', write: false })
  const page = await newPage()
  await page.goto(await serve((path) => (path === '/driver.js' ? outputFiles[0].text : '')))
  return { page, perform: (line) => page.evaluate(async (line) => (await import('/driver.js')).perform(line), line) }
}

const NODE_PROGRAM = `import { createInterface } from 'node:readline'
  import { perform } from '${new URL('driver.mjs', import.meta.url)}'
  for await (const line of createInterface(process.stdin)) console.log(await perform(line))`

const STARTS = {
  node: () => inProcess('node', '--input-type=module', '--eval', NODE_PROGRAM),
  chromium: inChromium,
  python: () => inProcess(...python, `${here}/driver.py`),
}
export const KINDS = process.env.CLIENTS?.split(',') ?? Object.keys(STARTS)

export async function startClient(kind, nodes) {
  const isWeb = kind === 'chromium' || Boolean(process.env.WEBSOCKET)
  const { page, perform } = await STARTS[kind]()
  const relay = await new Relay(nodes, isWeb ? 'http' : 'mqtt').listen()
  const addressOf = (port) => `${isWeb ? 'ws://' : ''}127.0.0.1:${port}`
  /** Returns an error of the library as a result. */
  const attempt = async (...step) => JSON.parse(await perform(JSON.stringify(step)))
  async function call(...step) {
    const result = await attempt(...step)
    assert(!result?.error, `${kind}: ${step}: ${result?.error}: ${result?.message}`)
    return result
  }
  return { kind, page, relay, addressOf, urls: relay.ports.map(addressOf), attempt, call }
}
