// The page while nodes fail.

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { afterEach, test } from 'node:test'

import { becomes, eventually } from '../support/check.mjs'
import { leaderOf } from '../support/cluster.mjs'
import { call } from '../support/http.mjs'
import { directory, freePort, launch, logTo } from '../support/sandbox.mjs'
import { before, browser, closePages, dialog, enter, fullyLoaded, go, openPage, press, row, see } from './support/browser.mjs'
import { numbered, startNodes, stored, untilAcquainted, write } from './support/data.mjs'

const nodes = await startNodes()
const survivor = () => nodes.find(({ process }) => !process.signalCode)
await write(nodes[0], [...numbered('many', 5000), { topic: 'lamp', payload: 'off' }])

async function restart() {
  await Promise.all(nodes.filter(({ process }) => process.signalCode).map((node) => node.start()))
  await untilAcquainted(nodes)
}
afterEach(() => closePages().finally(restart))

async function open(url, route) {
  const page = await openPage(`${url}/console/#/${route}`)
  await see(page, '3 of 3 nodes')
  await fullyLoaded(page)
  return page
}

/** Opens the page at the leader, and kills that node before the first request that `matches`. */
async function openAtDoomedNode(route, matches) {
  const leader = await leaderOf(nodes)
  const page = await open(leader.url, route)
  await before(page, matches, () => leader.kill())
  return page
}

test('an edit finishes at another node', async () => {
  const page = await openAtDoomedNode('topics/lamp', (request) => request.method() === 'POST')
  await press(page, 'Edit')
  await enter(dialog(page), { Payload: 'dimmed' }, 'Save')
  await see(page, 'Saved lamp')
  await see(page, '2 of 3 nodes')
  assert.equal(await survivor().get('topics/lamp'), 'dimmed')
})

test('a search begins again at another node', async () => {
  const page = await openAtDoomedNode('topics', (request) => request.url().includes('cursor='))
  await go(page, 'search?value_contains=value')
  await see(page, /^5,000 topics found/)
  await see(page, '2 of 3 nodes')
})

for (const [stage, part] of [
  ['copies', 'cursor='],
  ['deletes', 'unchanged_since='],
  ['is undone', '/publish'],
]) {
  test(`a bulk delete loses its node while it ${stage}`, async () => {
    const expected = await stored(nodes[0], 'many/#')
    const page = await openAtDoomedNode('topics/many', (request) => request.url().includes(part))
    await press(page, 'Delete…')
    await press(dialog(page), 'Delete')
    await see(page, 'Deleted 5,000 topics.')
    assert.deepEqual(await stored(survivor(), 'many/#'), [])
    await press(page, 'Undo')
    await see(page, 'Restored 5,000 topics.')
    await see(page, '2 of 3 nodes')
    assert.deepEqual(await stored(survivor(), 'many/#'), expected)
  })
}

test('the page leaves a node that hangs', async () => {
  const page = await open(nodes[0].url, 'topics/lamp')
  nodes[0].process.kill('SIGSTOP')
  await eventually(() => write(nodes[1], [{ topic: 'lamp', payload: 'elsewhere' }]))
  await see(row(page, 'lamp'), 'elsewhere')
  await nodes[0].kill()
})

test('without a quorum the page reads, and without any node it keeps values and input', async () => {
  const page = await open(nodes[0].url, 'topics/lamp')
  await press(page, 'Edit')
  await enter(dialog(page), { Payload: 'typed before the outage' })
  await page.keyboard.press('Escape')
  await Promise.all([nodes[0].kill(), nodes[1].kill()])
  await see(page, /No quorum\..*up to \d+ s old/)
  await go(page, 'topics/many/04000')
  await see(row(page, 'many/04000'), 'value 4000')
  assert.match(await page.getByRole('button', { name: 'Edit', disabled: true }).getAttribute('title'), /quorum/)
  const fresh = await openPage(`${nodes[2].url}/console/#/topics/many/00007`)
  await see(fresh, 'value 7')
  await fresh.getByRole('link', { name: 'Cluster' }).waitFor()

  await nodes[2].kill()
  await see(page, /No node answers\. The last contact was at \d\d:/)
  await see(row(page, 'many/04000'), 'value 4000')
  await restart()
  await press(page, 'Continue')
  await press(page, 'Save')
  await becomes(() => nodes[0].get('topics/lamp'), 'typed before the outage')
})

test('behind nginx, under a path, the page outlives a node', async () => {
  const port = await freePort()
  const settings = `daemon off; master_process off; pid nginx.pid; events {}
    http {
      access_log off;
      ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`).join(' ')}
      upstream nodes { ${nodes.map(({ ports }) => `server 127.0.0.1:${ports.http};`).join(' ')} }
      server { listen 127.0.0.1:${port}; location /banyan/ { proxy_pass http://nodes/; proxy_set_header Host $http_host; } }
    }`
  writeFileSync(`${directory}/nginx.conf`, settings)
  launch('nginx', ['-p', directory, '-c', 'nginx.conf', '-e', 'stderr'], logTo('nginx'))
  await eventually(() => call('GET', `http://127.0.0.1:${port}/banyan/health/ready`))
  const page = await openPage(`http://127.0.0.1:${port}/banyan/`)
  await row(page, 'lamp').click()
  await nodes[0].kill()
  await press(page, 'Edit')
  await enter(dialog(page), { Payload: 'by proxy' }, 'Save')
  await see(row(page, 'lamp'), 'by proxy')
  await go(page, 'watch')
  await see(page, '0/s')
  await write(nodes[1], [{ topic: 'bell', payload: 'not buffered' }])
  await see(page, 'not buffered')
})

test('the page has its style behind a proxy with a stricter policy', async () => {
  const context = await browser.newContext()
  await context.route('**/console/', async (route) =>
    route.fulfill({
      response: await route.fetch(),
      headers: { 'Content-Security-Policy': "default-src 'self'" },
      contentType: 'text/html',
    }),
  )
  const page = await context.newPage()
  await page.goto(`${nodes[0].url}/console/`)
  await becomes(() => page.evaluate(() => getComputedStyle(document.body).display), 'flex')
})

test('after an upgrade the page offers to reload', async () => {
  const page = await open(nodes[0].url, 'topics')
  await page.route('**/console/*/**', (route) =>
    route.continue({
      url: route
        .request()
        .url()
        .replace(/console\/\w+/, 'console/0'),
    }),
  )
  await see(page, 'another version of the console')
})
