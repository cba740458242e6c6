// The chart of a topic and that of its history: where they begin, and where their lines have gaps.

import assert from 'node:assert/strict'
import { afterEach, test } from 'node:test'

import { becomes, range } from '../support/check.mjs'
import { call } from '../support/http.mjs'
import { closePages, dialog, fullyLoaded, openPage, press, see } from './support/browser.mjs'
import { startNodes, write } from './support/data.mjs'

const [node] = await startNodes(1)
const api = (method, path, body) => call(method, `${node.url}/v1/${path}`, body)
const open = (route) => openPage(`${node.url}/console/#/${route}`)
const set = (topic, heat) => write(node, [{ topic, json: { heat } }])
const legend = async (page, name) => (await page.locator('.legend > span', { hasText: name }).allTextContents()).join()
/** The number of separate pieces of the first line. */
const pieces = async (page) => (await page.locator('.plot .line-0:not(.dots)').getAttribute('d')).split('M').length - 1
/** The times of `count` values, in seconds from now. */
const every = (interval, from, count) => range(count).map((index) => from + index * interval)
await api('PUT', 'histories/kept', { filter: 'kept/#', keep_bytes: 32 << 20 })
afterEach(closePages)

function fill(topic, times, json = (index) => ({ heat: index % 20 })) {
  const now = Math.floor(Date.now() / 1000)
  return write(
    node,
    times.map((time, index) => ({ topic, json: json(index), timestamp: now + time })),
  )
}

async function openChart(topic) {
  const page = await open(`topics/${topic}`)
  await fullyLoaded(page)
  await press(page, 'Chart')
  await see(dialog(page), 'Latest:')
  return page
}

test('the chart of a topic begins with its history, and misses nothing without a connection', async () => {
  await fill('kept/oven', [...every(30, -1740, 20), ...every(30, -600, 20)])
  const page = await openChart('kept/oven')
  await page.getByRole('img', { name: '$.heat: from 0 to 19' }).waitFor()
  assert.deepEqual([await legend(page, 'gap'), await pieces(page)], ['1 gap:9 min', 2])
  await set('kept/oven', 25)
  await becomes(() => legend(page, 'Latest'), 'Latest:25')

  await page.context().setOffline(true)
  await see(page, 'No node answers.')
  for (const heat of [90, 26]) await set('kept/oven', heat)
  await page.context().setOffline(false)
  await becomes(() => legend(page, /Latest|Maximum/), 'Latest:26,Maximum:90')
})

test('History shows an outage as a gap, among few values and among many', async () => {
  await fill('kept/few', [...every(10, -1000, 20), ...every(10, -260, 20)])
  // Each step has 120 s, so this outage is shorter than five steps.
  await fill('kept/many', [...every(30, -43_500, 720), ...every(30, -21_480, 717)])
  for (const [topic, title, gap] of [
    ['few', /^\$\.heat$/, /^1 gap:9 min$/],
    ['many', /in steps of 2 min/, /^1 gap:[3-7] min$/],
  ]) {
    const page = await open(`history/kept/${topic}`)
    await see(page.getByRole('figure'), title)
    assert.match(await legend(page, 'gap'), gap)
    assert.equal(await pieces(page), 2)
  }
})

test('a slower rate and a rarely changed setting are no outages', async () => {
  await fill('kept/slower', [...every(1, -4000, 100), ...every(120, -3800, 20)])
  await fill('kept/setting', [-80_000, -50_000, -49_990, -20_000, -600, -590])
  for (const topic of ['slower', 'setting']) {
    const page = await open(`history/kept/${topic}`)
    await see(page, 'Latest:')
    assert.deepEqual([await legend(page, 'gap'), await pieces(page)], ['', 1])
  }
})

test('a device that is silent now has a gap at the end', async () => {
  await fill('kept/silent', every(10, -1400, 20), (index) => ({ online: index % 2 === 0 }))
  const page = await openChart('kept/silent')
  await page.getByRole('img', { name: '$.online: from 0 to 1' }).waitFor()
  assert.match(await legend(page, 'gap'), /^1 gap:2\d min$/)
})

test('a deletion is a gap, however short', async () => {
  for (const [name, earlier] of Object.entries({ single: [-120], steps: every(1, -450, 450) })) {
    const topic = `kept/deleted/${name}`
    await fill(topic, earlier)
    await api('DELETE', `topics/${topic}`)
    await fill(topic, [4])
    const page = await open(`history/${topic}`)
    await see(page, 'Latest:')
    assert.match(await legend(page, 'gap'), /^1 gap:\d s$/)
    assert.equal(await pieces(page), 2)
  }
})

test('the legend has the values of the line, with enough digits', async () => {
  await fill('kept/fine', [...every(10, -90_000, 9), ...every(10, -200, 20)], (index) =>
    index < 9 ? 900 : 52.5192 + index / 1e4,
  )
  const page = await open('history/kept/fine')
  await becomes(() => legend(page, /Maximum|Minimum/), 'Maximum:52.522,Minimum:52.5201')
})

test('an open chart shows a late reading, and a correction', async () => {
  const timestamp = Math.floor(Date.now() / 1000) - 100
  await set('kept/late', 1)
  const page = await openChart('kept/late')
  for (const heat of [70, 50]) {
    await api('POST', 'publish', [{ topic: 'kept/late', json: { heat }, timestamp, retain: true }])
    await becomes(() => legend(page, 'Maximum'), `Maximum:${heat}`)
  }
})

test('the increase of a counter has a bar for each local day', async () => {
  const readings = { '2026-10-24T12:00+02:00': 100, '2026-10-26T12:00+01:00': 149, '2026-10-26T13:00+01:00': 3 }
  await write(
    node,
    Object.entries(readings).map(([timestamp, json]) => ({ topic: 'kept/meter', json, timestamp })),
  )
  const page = await openPage(`${node.url}/console/#/history/kept/meter`, { timezoneId: 'Europe/Berlin' })
  await page.getByLabel('Period before the last change').selectOption('7 days')
  await page.getByLabel('Kind of chart').selectOption('Increase by day')
  await becomes(() => page.locator('.bar').allTextContents(), ['2026-10-26: 15', '2026-10-25: 25', '2026-10-24: 12'])
  assert.equal(await legend(page, /Total|Resets/), 'Total:52,Resets:1')
})

test('without a history, a deletion and a lost connection are gaps', async () => {
  await set('plain', 1)
  const page = await openChart('plain')
  await see(dialog(page), 'This topic has no history')
  async function change(heat) {
    await set('plain', heat)
    await becomes(() => legend(page, 'Latest'), `Latest:${heat}`)
    return pieces(page)
  }
  assert.equal(await change(2), 1)
  await api('DELETE', 'topics/plain')
  await see(page, 'This topic holds no value')
  assert.equal(await change(3), 2)

  await page.context().setOffline(true)
  await see(page, 'No node answers.')
  await becomes(async () => (await legend(page, 'gap')).split(':')[0], '2 gaps')
  await set('plain', 4)
  await page.context().setOffline(false)
  await becomes(() => legend(page, 'Latest'), 'Latest:4')
  assert.equal(await pieces(page), 3)
})
