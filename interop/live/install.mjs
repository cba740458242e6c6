// Installs both libraries from a local build and from git, each into an empty folder, and runs the examples and two pages there.

import assert from 'node:assert/strict'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'

import { becomes, eventually, range, step } from '../support/check.mjs'
import { call } from '../support/http.mjs'
import { directory, kill, launch, run } from '../support/sandbox.mjs'
import { newPage, root, serve } from './support/clients.mjs'
import { startNodes } from './support/nodes.mjs'
import { Relay } from './support/relay.mjs'

const nodes = await startNodes('install', 3)
const relay = await new Relay(nodes, 'http').listen()
const topics = `${nodes[2].url}/v1/topics`
const PORTS = Object.fromEntries(
  nodes.flatMap(({ ports }, index) => [
    [8080 + index, relay.ports[index]],
    [1883 + index, ports.mqtt],
  ]),
)
const read = (path) => readFileSync(path, 'utf8')
const shell = (folder, command) => run('sh', ['-ec', `cd ${folder}; ${command}`, root])

/** Both pages show the same rooms, and keep them in IndexedDB. */
const DATABASE = `import { connect } from 'banyan-live'

  export const db = connect(${JSON.stringify(relay.ports.map((port) => `ws://127.0.0.1:${port}/mqtt`))}, { store: 'rooms' })
  db.on('refused', ({ error }) => alert('Not saved: ' + error.message))`

const REACT_PAGE = `import { useLive, useLiveState, useTopic, useTopics } from 'banyan-live/react'
  import { createRoot } from 'react-dom/client'
  import { z } from 'zod'
  import { db } from './database'

  function Rooms() {
    const settings = useLive(db, 'homes/ben/+/desired', { schema: z.object({ target: z.number() }) })
    const [state, rooms, first] = [useLiveState(settings), useTopics(settings), useTopic(settings, 'homes/ben/room 10/desired')]
    return (
      <>
        <p>{{ live: 'Up to date.', stale: 'Offline', loading: '', closed: '' }[state]}</p>
        {rooms.map(({ topic, value, pending }, index) => (
          <li key={topic}>
            {pending && <mark>pending</mark>}
            <output>{index ? value.target : first?.value.target} °C</output>
            <button onClick={() => db.queue.put(topic, { target: value.target + 1 })}>Warmer</button>
          </li>
        ))}
      </>
    )
  }
  createRoot(document.querySelector('main')!).render(<Rooms />)`

const VUE_PAGE = `import { useLiveState, useTopic, useTopics } from 'banyan-live/vue'
  import { createApp, h } from 'vue'
  import { db } from './database'

  const settings = db.live<{ target: number }>('homes/ben/+/desired')
  createApp({
    setup() {
      const [state, rooms, first] = [useLiveState(settings), useTopics(settings), useTopic(settings, 'homes/ben/room 10/desired')]
      return () => [
        h('p', { live: 'Up to date.', stale: 'Offline', loading: '', closed: '' }[state.value]),
        rooms.value.map(({ topic, value, pending }, index) =>
          h('li', [
            pending && h('mark', 'pending'),
            h('output', (index ? value.target : first.value?.value.target) + ' °C'),
            h('button', { onClick: () => db.queue.put(topic, { target: value.target + 1 }) }, 'Warmer'),
          ]),
        ),
      ]
    },
  }).mount('main')`

/** The examples as they are, except for their ports, and a project with both pages that takes the library from `source`. */
function writeProject(folder, source) {
  mkdirSync(`${directory}/${folder}`)
  const write = (file, text) => writeFileSync(`${directory}/${folder}/${file}`, text)
  for (const file of readdirSync(`${root}examples/quickstart`).filter((file) => file.startsWith('live'))) {
    write(
      file,
      read(`${root}examples/quickstart/${file}`).replace(/(?<=\.1:)\d+/g, (port) => PORTS[port] ?? port),
    )
  }
  const manifest = (path) => JSON.parse(read(`${root}${path}/package.json`))
  const { typescript, zod } = manifest('interop').dependencies
  const { vue } = manifest('.').devDependencies
  const fleet = manifest('examples/fleet')
  const dependencies = { ...fleet.dependencies, 'banyan-live': source, typescript, vue, zod }
  write('package.json', JSON.stringify({ ...fleet, dependencies }))
  write('tsconfig.json', read(`${root}examples/fleet/tsconfig.json`))
  write('database.ts', DATABASE)
  write('react.tsx', REACT_PAGE)
  write('vue.ts', VUE_PAGE)
}

async function runExample(program, ...parameters) {
  let output = ''
  const child = launch(program, parameters, ['ignore', 'pipe', 'inherit'])
  child.stdout.on('data', (text) => (output += text))
  await eventually(async () => {
    await call('PUT', `${topics}/plants/ivy`, 7)
    await call('DELETE', `${topics}/plants/ivy`)
    assert.match(output, /^\d \{.water.*3.*plants\/ivy 7\nplants\/ivy deleted/s)
  })
  await kill(child)
}

const tarball = (await shell('.', 'npm pack --silent "$0"; pip wheel --quiet --no-deps "$0/clients/python"')).trim()
for (const [folder, npm, pip] of [
  ['local', `file:../${tarball}`, '"$(echo ../*.whl)[schema]"'],
  ['git', `git+file://${root}`, '"git+file://$0#subdirectory=clients/python"'],
]) {
  writeProject(folder, npm)
  await step(`npm, ${folder}: tsc --strict and the example`, async () => {
    await shell(
      folder,
      'npm install --no-audit --no-fund; npx tsc; npx esbuild react.tsx vue.ts --bundle --format=esm --outdir=dist',
    )
    await runExample('node', `${folder}/live.mjs`)
  })
  await step(`pip, ${folder}: mypy --strict and the examples`, async () => {
    await shell(folder, `python3 -m venv --without-pip venv; pip --python venv install --quiet ${pip}`)
    await shell(folder, 'mypy --strict --python-executable venv/bin/python *.py')
    for (const file of ['live.py', 'live_blocking.py']) await runExample(`${folder}/venv/bin/python`, '-u', `${folder}/${file}`)
  })
}
assert.equal(await call('GET', `${topics}/plants/count`), 4)

const origin = await serve((path) =>
  path.endsWith('.js') ? read(`${directory}/local/dist${path}`) : `<main></main><script type="module" src="${path}.js"></script>`,
)
const page = await newPage()
const alerts = []
page.on('dialog', (dialog) => alerts.push(dialog.message()) && dialog.dismiss())
const see = (text) => page.getByText(text).waitFor()

async function editOffline(file) {
  const rooms = range(20).map((index) => `${topics}/homes/ben/room ${index + 10}`)
  const shows = (targets) =>
    becomes(async () => (await page.locator('li output').allTextContents()).map((text) => parseInt(text)), targets)
  const pending = () => page.getByText('pending').count()
  for (const room of rooms) await call('PUT', `${room}/desired`, { target: 18 })
  await page.goto(`${origin}/${file}`)
  await see('Up to date.')
  await shows(Array(20).fill(18))

  relay.offline()
  for (const room of await page.getByRole('listitem').all()) await room.getByRole('button').click()
  await becomes(pending, 20)
  await page.reload()
  await becomes(pending, 20)
  await shows(Array(20).fill(19))
  await see('Offline')

  await call('PUT', `${rooms[0]}/desired`, { target: 23 })
  const { revision } = await call('PUT', `${rooms[1]}/desired`, { target: 22 })
  relay.online()
  await page.evaluate(() => dispatchEvent(new Event('online')))
  await becomes(pending, 0)
  const expected = [23, 22, ...Array(18).fill(19)]
  await shows(expected)
  await see('Up to date.')
  const stored = await call('GET', `${topics}?filter=homes/ben/%2B/desired`)
  assert.deepEqual(
    stored.items.map(({ json }) => json.target),
    expected,
  )
  assert.equal(stored.revision - revision, 18)
  await becomes(() => alerts.map((text) => /^Not saved.*(room \d+)/.exec(text)?.[1]).sort(), ['room 10', 'room 11'])
  alerts.length = 0
}

await step('vue: 20 edits offline, a reload, online', () => editOffline('vue'))
await step('react: 20 edits offline, a reload, online', () => editOffline('react'))
await step('the manual shows the examples', async () => {
  assert(read(`${root}README.md`).includes(read(`${root}examples/quickstart/live.mjs`)))
  for (const file of ['live.mjs', 'live.py', 'live_blocking.py']) {
    assert(read(`${root}docs/develop/libraries.md`).includes(read(`${root}examples/quickstart/${file}`)), file)
  }
})
process.exit()
