// The console's limits of bytes and elements. A slower machine does not raise any of these figures.

import assert from 'node:assert/strict'
import { afterEach, test } from 'node:test'

import { eventually, range } from '../support/check.mjs'
import { closePages, fullyLoaded, openPage } from './support/browser.mjs'
import { numbered, startNodes, write } from './support/data.mjs'

/** In one branch. With one element for each, a page would exceed its limit. */
const TOPICS = Number(process.env.TOPICS ?? 5000)
/** Each changes all topics. */
const ROUNDS = Number(process.env.ROUNDS ?? 5)
const SCREENS = { History: /history/, Views: /\/view/, Security: /security|accounts/, Sync: /sync|jobs/ }

const [node] = await startNodes()
const address = `${node.url}/console/`
const messages = numbered('site', TOPICS)
await write(node, messages)
afterEach(closePages)

/** @type {(name: string, value: number, limit: number) => void} */
function atMost(name, value, limit) {
  console.log(`${name}: ${Math.ceil(value)} of ${limit}`)
  assert(value > 0 && value <= limit, `${name}: ${value} is not within the limit of ${limit}`)
}

test('the files of each screen are few and small', async () => {
  const page = await openPage(address)
  await fullyLoaded(page)
  const files = await page.evaluate(() => {
    const [html] = /** @type {PerformanceNavigationTiming[]} */ (performance.getEntriesByType('navigation'))
    return [html, .../** @type {PerformanceResourceTiming[]} */ (performance.getEntriesByType('resource'))]
      .filter(({ name }) => name.includes('/console/'))
      .filter(({ name }, index, all) => index === all.findIndex((other) => other.name === name))
      .map(({ name, decodedBodySize, startTime }) => ({
        name,
        bytes: decodedBodySize,
        isFirst: startTime <= html.loadEventStart,
      }))
  })
  /** @type {(name: string, belongs: (file: typeof files[0]) => boolean, kibibytes: number, requests: number) => void} */
  function check(name, belongs, kibibytes, requests) {
    atMost(`${name}, KiB`, files.filter(belongs).reduce((sum, { bytes }) => sum + bytes, 0) / 1024, kibibytes)
    atMost(`${name}, requests`, files.filter(belongs).length, requests)
  }
  check('the first screen', ({ isFirst }) => isFirst, 200, 20)
  for (const [screen, pattern] of Object.entries(SCREENS)) check(screen, ({ name }) => pattern.test(name), 40, 3)
  check('Table', ({ name }) => name.includes('/objects/'), 60, 11)
  check('Alerts', ({ name }) => name.includes('/alerts/'), 24, 5)
})

for (const [screen, route] of Object.entries({ Topics: `topics/${messages[0].topic}`, Table: 'table/site', Watch: 'watch' })) {
  test(`${screen} stays small while all topics change`, async () => {
    const page = await openPage(`${address}#/${route}`)
    await fullyLoaded(page)
    const session = await page.context().newCDPSession(page)
    const start = performance.now()
    let [received, heap, elements] = [0, 0, 0]
    session.on('Network.dataReceived', ({ dataLength }) => (received += dataLength))
    await session.send('Network.enable', { maxTotalBufferSize: 0 })
    for (const round of range(ROUNDS)) {
      const payload = `round ${round} of ${screen}`
      const changes = messages.map(({ topic }) => ({ topic, payload }))
      await write(node, changes)
      // Watch skips messages of a burst.
      await eventually(async () => {
        await write(node, changes.slice(0, 1))
        assert(await page.getByText(payload).count(), `the page does not show ${payload}`)
      })
      heap = Math.max(heap, (await session.send('Runtime.getHeapUsage')).usedSize)
      elements = Math.max(elements, await page.evaluate(() => document.querySelectorAll('*').length))
    }
    atMost('heap, MiB', heap / 2 ** 20, 100)
    atMost('elements', elements, 3000)
    atMost('received before compression, KiB/s', received / 1024 / ((performance.now() - start) / 1000), 200)
  })
}
