// Measures the console against its budgets, with a million topics and 10,000 changes a second. Needs a release build.

import assert from 'node:assert/strict'
import { text } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'

import { becomes, eventually, range, report, ticks } from '../support/check.mjs'
import { leaderOf } from '../support/cluster.mjs'
import { call } from '../support/http.mjs'
import { kill, launch } from '../support/sandbox.mjs'
import { closePages, fullyLoaded, openPage, see } from './support/browser.mjs'
import { startNodes, write } from './support/data.mjs'
import { record, replay } from './support/replay.mjs'

/** @import { Page } from 'playwright-core' */

const TOPICS = Number(process.env.TOPICS ?? 1_000_000)
const RATE = Number(process.env.RATE ?? 10_000)
const DURATION_S = Number(process.env.DURATION ?? 600)
const ROUNDS = Number(process.env.ROUNDS ?? 9)
const WARMUP_S = 1
const ROUND_S = 10
/** Long enough to include the rarest request of a page, which counts a large branch. */
const RECORDING_MS = 55_000
/** Time in which Chromium starts the processes of a new window and draws it, ms. */
const WINDOW_MS = 1000
/** Each has a hundredth of the topics. All changes are in the first. */
const BRANCHES = range(100).map((index) => `site-${String(index).padStart(2, '0')}`)
const SLOW_LINK = { offline: false, latency: 150, downloadThroughput: 200_000, uploadThroughput: 200_000 }

const nodes = await startNodes()
const address = `${nodes[0].url}/console/`

/** @type {(prefix: string, flags: string) => import('node:child_process').ChildProcess} */
function startWrites(prefix, flags) {
  const addresses = nodes.map(({ ports }) => `127.0.0.1:${ports.mqtt}`)
  const command = `write --json --documents --addresses=${addresses} --prefix=${prefix} --topics=${TOPICS / 100} ${flags}`
  return launch('banyan-bench', command.split(' '), ['ignore', 'pipe', 'inherit'])
}

/** @type {(writes: import('node:child_process').ChildProcess) => Promise<any>} */
const resultOf = async ({ stdout }) => JSON.parse(await text(stdout ?? assert.fail()))
/** @param {number} seconds */
const startChanges = (seconds) =>
  startWrites(BRANCHES[0], `--rate=${RATE} --inflight=128 --warmup=${WARMUP_S} --seconds=${seconds}`)

/** @type {<T>(measure: (round: number) => Promise<T>, rounds?: number) => Promise<T[]>} */
async function repeat(measure, rounds = ROUNDS) {
  const results = []
  for (const round of range(rounds)) results.push(await measure(round))
  return results
}

/** @typedef {{ link?: typeof SLOW_LINK, waitMs?: number }} Start */

/**
 * Returns a window with an empty cache that has been open for `waitMs`.
 *
 * @type {(options?: Start) => Promise<Page>}
 */
async function newWindow({ link, waitMs = WINDOW_MS } = {}) {
  const page = await openPage('about:blank')
  if (link) {
    const session = await page.context().newCDPSession(page)
    await session.send('Network.enable')
    await session.send('Network.emulateNetworkConditions', link)
  }
  await pause(waitMs)
  return page
}

/**
 * Waits for the performance entries with these `names`, and returns their times. Polling from outside would take processor time
 * from the page.
 *
 * @type {(page: Page, names: string[]) => Promise<number[]>}
 */
const timesOf = (page, names) =>
  page.evaluate(async (names) => {
    const read = () => names.map((name) => performance.getEntriesByName(name)[0]?.startTime)
    while (!read().every(Boolean)) {
      if (performance.now() > 60_000) throw new Error(`${location.href} has not reached ${names.join(' and ')} after a minute`)
      await new Promise((resolve) => setTimeout(resolve, 200))
    }
    return read()
  }, names)

/**
 * Opens the console in a new window. Returns the times of the first paint, and of the first frame with `selector`.
 *
 * @type {(route: string, selector: string, options?: Start) => Promise<number[]>}
 */
async function coldStart(route, selector, options) {
  const page = await newWindow(options)
  await page.addInitScript((selector) => {
    const check = () => requestAnimationFrame(document.querySelector(selector) ? () => performance.mark('shown') : check)
    check()
  }, selector)
  await page.goto(`${address}#/${route}`)
  const times = await timesOf(page, ['first-contentful-paint', 'shown'])
  await closePages()
  return times
}

async function measureFiles() {
  const page = await openPage('about:blank')
  /** @type {Map<string, Promise<Buffer>>} */
  const files = new Map()
  page.on(
    'response',
    (response) =>
      response.url().includes('/console/') && !files.has(response.url()) && files.set(response.url(), response.body()),
  )
  await page.goto(address)
  /** @type {(name: string, urls: string[], kibibytes: number, requests: number) => Promise<void>} */
  async function reportFiles(name, urls, kibibytes, requests) {
    const bodies = await Promise.all(urls.map((url) => files.get(url) ?? assert.fail()))
    report(`${name}, KiB`, [bodies.reduce((sum, { length }) => sum + length, 0) / 1024], kibibytes)
    report(`${name}, requests`, [urls.length], requests)
  }
  await reportFiles('files of the first screen', [...files.keys()], 200, 20)
  await fullyLoaded(page)
  const screens = { History: /history/, Views: /\/view/, Security: /security|accounts/, Sync: /sync|jobs/ }
  for (const [name, pattern] of Object.entries(screens)) {
    await reportFiles(
      `own files of ${name}`,
      [...files.keys()].filter((url) => pattern.test(url)),
      40,
      3,
    )
  }
  await reportFiles('all files', [...files.keys()], Infinity, Infinity)
  await closePages()
}

/**
 * Each round also paints one line of text from the node, which shows how fast the computer is at that moment.
 *
 * @type {(condition: string, options?: Start, limits?: { paint?: number, rows?: number }) => Promise<void>}
 */
async function reportStarts(condition, options, limits = {}) {
  const rounds = await repeat(async () => {
    const [paint, rows] = await coldStart('topics', '#row-20', options)
    return { paint, rows, line: await paintLine(options) }
  })
  for (const name of /** @type {const} */ (['paint', 'rows']))
    report(
      `first ${name} ${condition}, ms`,
      rounds.map((times) => times[name]),
      limits[name],
    )
  report(
    `one line of text ${condition}, for comparison, ms`,
    rounds.map(({ line }) => line),
  )
}

async function measureStarts() {
  await reportStarts('on loopback', {}, { paint: 200, rows: 500 })
  await reportStarts('at 1.6 Mbit/s and 150 ms', { link: SLOW_LINK }, { paint: 1000, rows: 2500 })
  await reportStarts('in a window that is still opening', { waitMs: 0 })
  const times = await repeat(() => coldStart('views/values', 'tbody tr:nth-child(200)'))
  report(
    '200 rows of a view, with the start of the page, ms',
    times.map(([, rows]) => rows),
  )
  report(
    '200 rows of a view, in an open page, ms',
    await repeat(() => openScreen('views/values', 'tbody tr:nth-child(200)')),
    500,
  )
  report('a chart of 10,000 stored values, in an open page, ms', await repeat(() => openScreen('history/wave', '.tall svg')), 500)
}

/** @param {Start} [options] */
async function paintLine(options) {
  const page = await newWindow(options)
  await page.goto(`${nodes[0].url}/health/live`)
  const [time] = await timesOf(page, ['first-contentful-paint'])
  await closePages()
  return time
}

/** @type {(route: string, selector: string) => Promise<number>} */
async function openScreen(route, selector) {
  const page = await openPage(address)
  await fullyLoaded(page)
  const time = await page.evaluate(
    async ([route, selector]) => {
      const start = performance.now()
      location.assign(`#/${route}`)
      while (!document.querySelector(selector)) await new Promise(requestAnimationFrame)
      await new Promise(requestAnimationFrame)
      return performance.now() - start
    },
    [route, selector],
  )
  await closePages()
  return time
}

/** @type {(name: string, page: Page) => Promise<void>} */
async function measureEndurance(name, page) {
  const session = await page.context().newCDPSession(page)
  let [received, heap, elements] = [0, 0, 0]
  session.on('Network.dataReceived', ({ dataLength }) => (received += dataLength))
  await session.send('Network.enable', { maxTotalBufferSize: 0 })
  const tasks = await page.evaluateHandle(() => {
    const durations = [0]
    new PerformanceObserver((list) => durations.push(...list.getEntries().map(({ duration }) => duration))).observe({
      type: 'longtask',
    })
    return durations
  })
  let former = ''
  for await (const tick of ticks(DURATION_S / 5, 5000)) {
    heap = Math.max(heap, (await session.send('Runtime.getHeapUsage')).usedSize)
    elements = Math.max(elements, await page.evaluate(() => document.querySelectorAll('*').length))
    const shown = await page.evaluate(() => document.querySelector('tbody, .panel pre')?.textContent ?? '')
    assert.notEqual(shown, former, `${name} stands still after ${tick * 5} s`)
    former = shown
  }
  report(`${name} for ${DURATION_S} s: largest heap, MiB`, [heap / 2 ** 20], 100)
  report(`${name}: most elements`, [elements], 3000)
  report(`${name}: longest task, ms (0: all below 50)`, [Math.max(...(await tasks.jsonValue()))], 100)
  report(`${name}: received before compression, KiB/s`, [received / 1024 / DURATION_S], 200)
}

/**
 * The requests of ten pages, in alternating rounds with none, and with as many requests that cost the nodes next to nothing.
 *
 * @param {import('./support/replay.mjs').Recording} recording
 */
async function measureWrites(recording) {
  const trivialRequests = recording.requests.map((sent) => ({ ...sent, path: '/health/live' }))
  /** @param {typeof recording.requests} requests */
  async function p99(requests) {
    const replays = range(10).map((index) => replay({ ...recording, requests }, nodes[index % 3].url, ROUND_S * 1000))
    const [{ latency_us }] = await Promise.all([resultOf(startChanges(ROUND_S - WARMUP_S)), ...replays])
    return latency_us.p99 / 1000
  }
  const rounds = await repeat(
    async (round) => {
      // Measured in the order written: both loads are next to the one without requests, and change sides.
      return round % 2
        ? { pages: await p99(recording.requests), none: await p99([]), trivial: await p99(trivialRequests) }
        : { trivial: await p99(trivialRequests), none: await p99([]), pages: await p99(recording.requests) }
    },
    2 * ROUNDS + 1,
  )
  report('requests of one page per second', [(recording.requests.length * 1000) / recording.ms])
  report(
    'p99 of writes without pages, ms',
    rounds.map(({ none }) => none),
  )
  report(
    'p99 of writes with ten pages / without',
    rounds.map(({ pages, none }) => pages / none),
    1.1,
  )
  report(
    'the same with as many requests for /health/live, for comparison',
    rounds.map(({ trivial, none }) => trivial / none),
  )
}

async function measureFailover() {
  const leader = await leaderOf(nodes)
  const other = nodes.find((node) => node !== leader) ?? assert.fail()
  await call('PUT', `${other.url}/v1/topics/signal`, 'before')
  const page = await openPage(`${leader.url}/console/#/topics/signal`)
  await fullyLoaded(page)
  const start = performance.now()
  await leader.kill()
  await eventually(() => call('PUT', `${other.url}/v1/topics/signal`, 'afterwards'))
  await see(page, 'afterwards')
  report("from the kill of the page's node, the leader, to the next value, ms", [performance.now() - start], 2000)
  await Promise.all([closePages(), leader.start()])
}

for (const branch of BRANCHES)
  await resultOf(startWrites(branch, `--count=${TOPICS / 100} --warmup=0 --connections=1 --inflight=1000`))
assert.equal((await nodes[0].get('topics?count=true')).count, TOPICS)
await call('PUT', `${nodes[0].url}/v1/views/values`, { filter: `${BRANCHES[1]}/+`, key: '$.value', value: '$.name' })
await becomes(async () => (await nodes[0].get('views/values')).state, 'active')
await call('PUT', `${nodes[0].url}/v1/histories/wave`, { filter: 'wave', keep_bytes: 32 << 20 })
const wave = range(10_000).map((at) => ({ topic: 'wave', json: Math.sin(at / 200), timestamp_us: (1.7e9 + at) * 1e6 }))
await write(nodes[0], wave)
const busyRoute = `topics/${(await nodes[0].get('topics?limit=1')).items[0].topic}`

await measureFailover()
await reportStarts('without changes')
const changes = startChanges(86_400)
const [first, start] = [await nodes[0].get('children?limit=1'), performance.now()]
await measureFiles()
await measureStarts()
const pages = { Topics: await openPage(`${address}#/${busyRoute}`), Watch: await openPage(`${address}#/watch`) }
await Promise.all(Object.values(pages).map(fullyLoaded))
await Promise.all(Object.entries(pages).map(([name, page]) => measureEndurance(name, page)))
report('changes per second meanwhile', [
  (((await nodes[0].get('children?limit=1')).revision - first.revision) * 1000) / (performance.now() - start),
])
const recording = await record(pages.Topics, RECORDING_MS)
await Promise.all([closePages(), kill(changes)])
await measureWrites(recording)
process.exit()
