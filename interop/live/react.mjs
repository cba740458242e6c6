// The hooks open and close their copies and results, in Chromium and with the development build of React.

import assert from 'node:assert/strict'

import { build } from 'esbuild'

import { becomes, range, step } from '../support/check.mjs'
import { call } from '../support/http.mjs'
import { directory, run } from '../support/sandbox.mjs'
import { newPage, root, serve } from './support/clients.mjs'
import { startNodes } from './support/nodes.mjs'

const [node] = await startNodes('react', 1)
const put = (topic, value) => call('PUT', `${node.url}/v1/topics/${topic}`, value)

const APP = `import { StrictMode } from 'react'
  import { z } from 'zod'
  import { useLive, useLiveState, useQuery, useTopic, useTopics, useView } from '${root}clients/js/src/react.js'

  const renders = []
  function Values({ db, filter }) {
    const live = useLive(db, filter, { schema: z.number().transform((number) => 10 * number) })
    const text = useLiveState(live) + ' [' + useTopics(live).map(({ topic }) => topic) + '] ' + useTopic(live, 'a/1')?.value
    renders.push(text)
    return <p>{text}</p>
  }
  function Low({ db, limit, where = '$.battery < :limit', filter = 'fleet/+', select }) {
    const low = useQuery(db, filter, { where, params: { limit: Number(limit) }, orderBy: '$.battery', select })
    const text = low.state + ' [' + low.rows.map(({ topic }) => topic) + '] ' + (low.error?.name ?? low.count)
    renders.push(text)
    return <p>{text}</p>
  }
  const Total = ({ db }) => <p>{useView(db, 'batteries', { groupLevel: 0 }).groups[0]?.sum}</p>
  const part = (db, one, key) =>
    one?.limit ? <Low key={key} db={db} {...one} /> : one?.total ? <Total key={key} db={db} /> : <Values key={key} db={db} filter={one} />
  const app = (db, parts) => (
    <StrictMode>{parts.map((one, index) => part(db, one, index))}</StrictMode>
  )`

const SERVER = `${APP}
  import { renderToString } from 'react-dom/server'

  process.stdout.write(renderToString(app({ live() { throw new Error('the server has opened a copy') } }, ['a/+'])))`

const BROWSER = `${APP}
  import { flushSync } from 'react-dom'
  import { createRoot, hydrateRoot } from 'react-dom/client'
  import { connect } from '${root}clients/js/src/index.js'

  const copies = []
  function open() {
    const db = connect('ws://127.0.0.1:${node.ports.http}/mqtt')
    const noting = (call) => (...parameters) => (copies.push(db[call](...parameters)), copies.at(-1))
    return { live: noting('live'), query: noting('query'), view: noting('view') }
  }
  let db = open()
  const main = document.querySelector('main')
  const served = main.firstChild
  const root = served ? hydrateRoot(main, app(db, ['a/+'])) : createRoot(main)
  globalThis.app = {
    render: (filters) => ((renders.length = 0), flushSync(() => root.render(app(db, filters)))),
    type: (queries) => ((renders.length = 0), queries.forEach((query) => flushSync(() => root.render(app(db, [query]))))),
    replaceDatabase: () => void (db = open()),
    unmount: () => root.unmount(),
    renders: () => renders,
    states: () => copies.map(({ state }) => state),
    keptServedElement: () => served.isConnected,
  }`

const bundle = (contents, options) =>
  build({
    stdin: { contents, loader: 'jsx', resolveDir: `${root}interop` },
    // The library would find a second React in the root of the repository.
    alias: { react: `${root}interop/node_modules/react` },
    bundle: true,
    jsx: 'automatic',
    ...options,
  })

await bundle(SERVER, { platform: 'node', outfile: `${directory}/server.cjs` })
const html = await run('node', ['server.cjs'])
const { outputFiles } = await bundle(BROWSER, { format: 'esm', write: false })
const origin = await serve((path) =>
  path === '/app.js' ? outputFiles[0].text : `<main>${path === '/served' ? html : ''}</main><script type="module" src="app.js"></script>`,
)
const page = await newPage()
page.on('console', (message) => assert(!['error', 'warning'].includes(message.type()), message.text()))
const app = (name, parameter) => page.evaluate(([name, parameter]) => globalThis.app[name](parameter), [name, parameter])
const shows = (...texts) => becomes(() => page.locator('p').allTextContents(), texts)
const hasOpen = async (count) => assert.equal((await app('states')).filter((state) => state !== 'closed').length, count)

await put('a/1', 1)
await put('b/1', 1)
await page.goto(origin)

await step('StrictMode closes the first copy, and the second follows changes', async () => {
  await app('render', ['a/+'])
  await shows('live [a/1] 10')
  assert.deepEqual(await app('states'), ['closed', 'live'])
  await put('a/1', 2)
  await shows('live [a/1] 20')
})
await step('a render with new options keeps the copy', async () => {
  await app('render', ['a/+'])
  assert.deepEqual(await app('states'), ['closed', 'live'])
})
await step('a new filter replaces the copy, and no render shows the old one', async () => {
  await app('render', ['b/+'])
  await shows('live [b/1] undefined')
  assert.doesNotMatch(String(await app('renders')), /a\/1|closed/)
  await hasOpen(1)
})
await step('a new database replaces the copy', async () => {
  await app('replaceDatabase')
  await app('render', ['b/+'])
  await becomes(() => app('states'), ['closed', 'closed', 'closed', 'live'])
})
await step('no filter closes the copy, and the former filter opens a new one', async () => {
  await app('render', [undefined])
  await shows('loading [] undefined')
  await hasOpen(0)
  await app('render', ['b/+'])
  await shows('live [b/1] undefined')
  assert.doesNotMatch(String(await app('renders')), /closed/)
})
await step('an unmount closes only the copy of its component', async () => {
  await app('render', ['a/+', 'a/+'])
  await shows('live [a/1] 20', 'live [a/1] 20')
  await app('render', ['a/+'])
  await hasOpen(1)
  await put('a/1', 3)
  await shows('live [a/1] 30')
  await app('unmount')
  await hasOpen(0)
})
await step('a server opens no copy, and hydration keeps its HTML', async () => {
  assert.equal(html, '<p>loading [] undefined</p>')
  await page.goto(`${origin}/served`)
  await shows('live [a/1] 30')
  assert(await app('keptServedElement'))
  await hasOpen(1)
})
await step('useQuery follows changes, and a render with equal options keeps the query', async () => {
  await put('fleet/a/battery', 15)
  await put('fleet/b/battery', 30)
  await call('PUT', `${node.url}/v1/views/batteries`, { filter: 'fleet/+/battery', key: 'topic', value: '$' })
  await page.goto(origin)
  await app('render', [{ limit: 20 }, { total: true }])
  await shows('live [fleet/a] 1', '45')
  const states = await app('states')
  await app('render', [{ limit: 20 }, { total: true }])
  await put('fleet/b/battery', 3)
  await shows('live [fleet/b,fleet/a] 2', '18')
  assert.deepEqual(await app('states'), states)
  await hasOpen(2)
})
/** Renders a query, and waits until the different renders since then are these. */
async function passes(options, ...texts) {
  await app('render', [options])
  await becomes(async () => [...new Set(await app('renders'))], texts)
}
await step('other parameters replace the query, and the former rows stay as stale', async () => {
  await passes({ limit: 10 }, 'stale [fleet/b,fleet/a] 2', 'live [fleet/b] 1')
  await hasOpen(1)
})
await step('the rows stay during quick keystrokes, of which the last returns to the first text', async () => {
  // React takes 50 renders without a pause for an endless loop.
  await app('type', [...range(40).map((index) => ({ limit: 11 + index })), { limit: 10 }])
  await becomes(async () => [...new Set(await app('renders'))], ['stale [fleet/b] 1', 'live [fleet/b] 1'])
  await hasOpen(1)
})
await step('no render shows the rows of another selection, filter or database, or those before an error or a pause', async () => {
  const fresh = ['loading [] 0', 'live [fleet/b] 1']
  await passes({ limit: 10, select: ['$.battery'] }, ...fresh)
  await passes({ limit: 10 }, ...fresh)
  await passes({ limit: 10, filter: 'fleet/b' }, ...fresh)
  await passes({ limit: 10 }, ...fresh)
  await app('replaceDatabase')
  await passes({ limit: 10 }, ...fresh)
  await passes({ limit: 10, where: '<' }, 'stale [fleet/b] 1', 'closed [] Refused')
  await passes({ limit: 10 }, ...fresh)
  await passes({ limit: 10, filter: '' }, 'loading [] 0')
  await passes({ limit: 10 }, ...fresh)
})
await step('a mistake in a query is its error, and an unmount closes it', async () => {
  for (const mistake of [{ limit: 'no number' }, { limit: 10, where: '$.battery <' }]) {
    await app('render', [mistake])
    await shows('closed [] Refused')
  }
  await app('render', [{ limit: 10 }])
  await shows('live [fleet/b] 1')
  await app('unmount')
  await hasOpen(0)
})
process.exit()
