// Installs both libraries from a local build and from git, each into an empty folder, and runs the examples there.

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
const PORTS = { 8080: relay.ports[0], 8081: relay.ports[1], 1883: nodes[0].ports.mqtt, 1884: nodes[1].ports.mqtt }
const read = (path) => readFileSync(path, 'utf8')
const shell = (folder, command) => run('sh', ['-ec', `cd ${folder}; ${command}`, root])

/** The examples as they are, except for their ports and the source of the library. */
function copyExamples(folder, source) {
  mkdirSync(`${directory}/${folder}`)
  for (const [example, pattern] of Object.entries({ quickstart: /^live/, plants: /^\w+\./ })) {
    for (const file of readdirSync(`${root}examples/${example}`).filter((file) => pattern.test(file))) {
      const text = read(`${root}examples/${example}/${file}`).replace(/(?<=\.1:)\d+/g, (port) => PORTS[port] ?? port)
      writeFileSync(`${directory}/${folder}/${file}`, text.replace('file:../..', source))
    }
  }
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

async function editOffline(framework, origin) {
  const page = await newPage({ viewport: { width: 480, height: 860 } })
  const row = (name) => page.getByRole('listitem').filter({ hasText: name })
  async function see(name, status) {
    await page.getByText(status).waitFor({ timeout: 60_000 })
    if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${framework}-${name}.png` })
  }
  const names = ['fern', ...range(19).map((index) => `pot ${index + 11}`)]
  for (const name of names) await call('PUT', `${topics}/garden/${name}`, { water: 1 })
  await page.goto(`${origin}/${framework}.html`)
  await see('1-online', 'Up to date. 0 pending.')

  relay.offline()
  for (const name of names) await row(name).getByText('Water').click()
  await see('2-offline', 'sent later. 20 pending.')
  await page.reload()
  await see('3-reloaded', 'sent later. 20 pending.')
  await page.getByText('The fern has 2 L of water.').waitFor()

  await call('PUT', `${topics}/garden/pot 11`, { water: 8 })
  const { revision } = await call('PUT', `${topics}/garden/fern`, { water: 9 })
  relay.online()
  await page.evaluate(() => dispatchEvent(new Event('online')))
  await see('4-online', 'Up to date. 0 pending.')
  await page.getByText('The fern has 9 L of water.').waitFor()
  const stored = await call('GET', `${topics}?prefix=garden`)
  assert.deepEqual(
    stored.items.map(({ json }) => json.water),
    [9, 8, ...Array(18).fill(2)],
  )
  assert.equal(stored.revision - revision, 18)

  await page.getByLabel('Name').fill('<i>oak')
  await page.getByLabel('Name').press('Enter')
  await row('<i>oak').getByText('Remove').click()
  await becomes(() => page.getByRole('listitem').count(), 20)
  await page.getByText(' 0 pending.').waitFor()
  await page.close()
}

await step('the manual shows the examples', async () => {
  assert(read(`${root}README.md`).includes(read(`${root}examples/quickstart/live.mjs`)))
  for (const file of ['live.mjs', 'live.py', 'live_blocking.py']) {
    assert(read(`${root}docs/libraries.md`).includes(read(`${root}examples/quickstart/${file}`)), file)
  }
})
const tarball = (await shell('.', 'npm pack --silent "$0"; pip wheel --quiet --no-deps "$0/clients/python"')).trim()
for (const [folder, npm, pip] of [
  ['local', `file:../${tarball}`, '../*.whl'],
  ['git', `git+file://${root}`, '"git+file://$0#subdirectory=clients/python"'],
]) {
  copyExamples(folder, npm)
  await step(`npm, ${folder}: tsc --strict and the example`, async () => {
    await shell(folder, 'npm install --no-audit --no-fund')
    await shell(folder, 'npx tsc; npm run build')
    await runExample('node', `${folder}/live.mjs`)
  })
  await step(`pip, ${folder}: mypy --strict and the examples`, async () => {
    await shell(folder, `python3 -m venv --without-pip venv; pip --python venv install --quiet ${pip}`)
    await shell(folder, 'mypy --strict --python-executable venv/bin/python live*.py')
    for (const file of ['live.py', 'live_blocking.py']) await runExample(`${folder}/venv/bin/python`, '-u', `${folder}/${file}`)
  })
}
assert.equal(await call('GET', `${topics}/plants/count`), 4)
const origin = await serve((path) => read(`${directory}/local${path}`))
for (const framework of ['react', 'vue'])
  await step(`${framework}: 20 edits offline, a reload, online`, () => editOffline(framework, origin))
process.exit()
