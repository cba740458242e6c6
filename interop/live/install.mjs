// Installs both libraries from a local build and from git, each into an empty folder, and runs the examples there.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'

import { becomes, eventually, PATIENCE_MS, range, step } from '../support/check.mjs'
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

/** The rooms of the example's page, with the composables for Vue. */
const VUE_PAGE = `import { useLiveState, useTopic, useTopics } from 'banyan-live/vue'
  import { createApp, h } from 'vue'
  import { resume } from './session'

  const { db } = resume()!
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

/** The examples as they are, except for their ports and the source of the library. */
function copyExamples(folder, source) {
  mkdirSync(`${directory}/${folder}/public`, { recursive: true })
  const write = (file, text) => writeFileSync(`${directory}/${folder}/${file}`, text)
  for (const [from, to, pattern] of [
    ['quickstart', '.', /^live/],
    ['thermostats', '.', /^\w+\./],
    ['thermostats/public', 'public', /\./],
  ]) {
    for (const file of readdirSync(`${root}examples/${from}`).filter((file) => pattern.test(file))) {
      const text = read(`${root}examples/${from}/${file}`).replace(/(?<=\.1:)\d+/g, (port) => PORTS[port] ?? port)
      write(`${to}/${file}`, text.replace('file:../..', source))
    }
  }
  write('vue.ts', VUE_PAGE)
  write('public/vue.html', read(`${directory}/${folder}/public/index.html`).replace('page.js', 'vue.js'))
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
  copyExamples(folder, npm)
  await step(`npm, ${folder}: tsc --strict and the example`, async () => {
    await shell(folder, `npm install --no-audit --no-fund vue@${JSON.parse(read(`${root}package.json`)).devDependencies.vue}`)
    await shell(folder, 'npx tsc; npm run build -- vue.ts')
    await runExample('node', `${folder}/live.mjs`)
  })
  await step(`pip, ${folder}: mypy --strict and the examples`, async () => {
    await shell(folder, `python3 -m venv --without-pip venv; pip --python venv install --quiet ${pip}`)
    await shell(folder, 'mypy --strict --python-executable venv/bin/python *.py')
    for (const file of ['live.py', 'live_blocking.py']) await runExample(`${folder}/venv/bin/python`, '-u', `${folder}/${file}`)
  })
}
assert.equal(await call('GET', `${topics}/plants/count`), 4)

await shell('local', `BANYAN_ENDPOINT=${nodes[0].url} sh setup.sh`)
const origin = await serve((path) => read(`${directory}/local/public${path}`))
const page = await newPage({ viewport: { width: 480, height: 420 } })
const alerts = []
page.on('dialog', (dialog) => alerts.push(dialog.message()) && dialog.dismiss())
const row = (room) => page.getByRole('listitem').filter({ hasText: room })
const press = (name, within = page) => within.getByRole('button', { name }).click()
const marks = () => page.locator('mark').allTextContents()
const start = (...parameters) =>
  launch('env', ['-C', 'local', 'venv/bin/python', '-u', ...parameters], ['ignore', 'pipe', 'inherit'])
const passwordOf = (user) => `Basic ${btoa(`${user}:${user}-password`)}`
const tokenOf = (user) => `Bearer ${read(`${directory}/local/tokens/${user}`).trim()}`
const send = (authorization, method, path, body) =>
  fetch(`${topics}${path}`, {
    method,
    headers: { authorization, 'Content-Type': 'application/json' },
    body: JSON.stringify(body),
  })

async function asAdmin(...request) {
  const response = await send(passwordOf('admin'), ...request)
  assert(response.ok, `${request}: ${response.status}`)
  return response.json()
}

async function see(text, screenshot) {
  await page.getByText(text).waitFor()
  if (screenshot && process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${screenshot}.png` })
}

async function signIn(user, password = `${user}-password`) {
  await page.getByLabel('User').fill(user)
  await page.getByLabel('Password').fill(password)
  await press('Sign in')
}

async function estimate() {
  await press('Estimate cost')
  return page.locator('footer output', { hasNotText: 'Waiting' }).textContent()
}

async function editOffline(file) {
  const rooms = range(20).map((index) => `/homes/ben/room ${index + 10}`)
  const shows = (targets) =>
    becomes(async () => (await page.locator('li output').allTextContents()).map((text) => parseInt(text)), targets)
  const pending = () => page.getByText('pending').count()
  for (const room of rooms) {
    await asAdmin('PUT', `${room}/desired`, { target: 18 })
    await asAdmin('PUT', `${room}/reported`, { target: 18, measured: 18 })
  }
  await page.goto(`${origin}/${file}.html`)
  await see('Up to date.')
  await shows(Array(20).fill(18))

  relay.offline()
  for (const room of await page.getByRole('listitem').all()) await press('Warmer', room)
  await becomes(pending, 20)
  await page.reload()
  await becomes(pending, 20)
  await shows(Array(20).fill(19))
  await see('Offline', `${file}-offline`)

  await asAdmin('PUT', `${rooms[0]}/desired`, { target: 23 })
  const { revision } = await asAdmin('PUT', `${rooms[1]}/desired`, { target: 22 })
  relay.online()
  await page.evaluate(() => dispatchEvent(new Event('online')))
  await becomes(pending, 0)
  const expected = [23, 22, ...Array(18).fill(19)]
  await shows(expected)
  await see('Up to date.', `${file}-online`)
  const stored = await asAdmin('GET', '?filter=homes/ben/%2B/desired')
  assert.deepEqual(
    stored.items.map(({ json }) => json.target),
    expected,
  )
  assert.equal(stored.revision - revision, 18)
  await becomes(() => alerts.map((text) => /^Not saved.*(room \d+)/.exec(text)?.[1]).sort(), ['room 10', 'room 11'])
  alerts.length = 0
}

await step('thermostats: a wrong password, then the right one', async () => {
  await page.goto(`${origin}/index.html`)
  await signIn('ana', 'wrong €')
  await see('Wrong user or password.', 'sign-in')
  // React resets the form after its action.
  await becomes(() => page.getByLabel('User').inputValue(), '')
  await signIn('ana')
  await see('Up to date.')
})
await step('thermostats: a device applies settings, also those from its absence', async () => {
  const [kitchen, bedroom] = ['kitchen', 'bedroom'].map((room) => start('device.py', 'ana', room))
  await press('Warmer', row('bedroom'))
  await see('set to 20 °C')
  await press('Off', row('bedroom'))
  await becomes(() => page.getByText('set to off').count(), 2)
  await kill(kitchen)
  await asAdmin('PUT', '/homes/ana/kitchen/desired', { target: 22 })
  await see('22 °C')
  await press('Cooler', row('kitchen'))
  await becomes(() => asAdmin('GET', '/homes/ana/kitchen/desired'), { target: 21 })
  await see('not applied', 'device-absent')
  const restarted = start('device.py', 'ana', 'kitchen')
  await see('set to 21 °C')
  await becomes(marks, [])
  // Later steps count revisions.
  await Promise.all([restarted, bedroom].map(kill))
})
await step('thermostats: a worker answers, and after it is killed the other one', async () => {
  const workers = { A: start('worker.py', 'A'), B: start('worker.py', 'B') }
  await Promise.all(
    Object.values(workers).map(({ stdout }) => once(stdout, 'data', { signal: AbortSignal.timeout(PATIENCE_MS) })),
  )
  const [, first] = /worker (A|B)/.exec(await estimate())
  await see('€18 in 30 days', 'estimate')
  await kill(workers[first])
  assert.equal(await estimate(), `€18 in 30 days (worker ${first === 'A' ? 'B' : 'A'})`)
})
await step('thermostats: each role is limited to its own topics', async () => {
  for (const [authorization, method, topic] of [
    [passwordOf('ben'), 'GET', 'desired'],
    [passwordOf('ben'), 'PUT', 'desired'],
    [passwordOf('ana'), 'PUT', 'reported'],
    [tokenOf('ana-kitchen'), 'PUT', 'desired'],
    [tokenOf('ana-bedroom'), 'PUT', 'reported'],
    [tokenOf('worker'), 'PUT', 'desired'],
  ]) {
    const { status } = await send(authorization, method, `/homes/ana/kitchen/${topic}`, method === 'PUT' ? {} : undefined)
    assert.equal(status, 403, `${method} ${topic}`)
  }
})
await step("thermostats: a sign-out revokes the token; the next user gets no rooms, and the worker's error", async () => {
  const token = await page.evaluate(() => sessionStorage.token)
  await press('Sign out')
  await signIn('ben')
  await becomes(async () => (await send(`Bearer ${token}`, 'GET', '')).status, 401)
  await see('Up to date.')
  assert.equal(await estimate(), 'No room is heated.')
  assert.equal(await page.getByRole('listitem').count(), 0)
})
await step('vue: 20 edits offline, a reload, online', () => editOffline('vue'))
await step('react: 20 edits offline, a reload, online', () => editOffline('index'))
await step('thermostats: a revoked token leads to the sign-in', async () => {
  const headers = { authorization: `Bearer ${await page.evaluate(() => sessionStorage.token)}` }
  await fetch(`${nodes[0].url}/v1/security/me/token`, { method: 'DELETE', headers })
  await see('Sign in')
})
await step('the manual shows the examples', async () => {
  assert(read(`${root}README.md`).includes(read(`${root}examples/quickstart/live.mjs`)))
  for (const file of ['live.mjs', 'live.py', 'live_blocking.py']) {
    assert(read(`${root}docs/develop/libraries.md`).includes(read(`${root}examples/quickstart/${file}`)), file)
  }
})
process.exit()
