// Browsing, searching and watching.

import assert from 'node:assert/strict'
import { afterEach, test } from 'node:test'

import { becomes, range } from '../support/check.mjs'
import { call } from '../support/http.mjs'
import { closePages, dialog, enter, go, openPage, press, row, see } from './support/browser.mjs'
import { numbered, startNodes, write } from './support/data.mjs'

const [node] = await startNodes()
const open = (route) => openPage(`${node.url}/console/#/${route}`)
const active = (page) => page.locator('.active [title]').getAttribute('title')
afterEach(closePages)

test('an empty tree points to Watch', async () => {
  const page = await open('topics')
  await see(page, 'Only retained messages are stored')
  await page.getByRole('main').getByRole('link', { name: 'Watch' }).click()
  await page.waitForURL(/#\/watch$/)
})

test('branches appear and disappear', async () => {
  const page = await open('topics')
  await see(page, 'No topics yet')
  await write(node, [
    { topic: 'new/a', payload: '1' },
    { topic: 'new/c', payload: '1' },
  ])
  await row(page, 'new/c').waitFor()
  await write(node, [
    { topic: 'new/b/deep', payload: '1' },
    { topic: 'new/c', payload: '' },
  ])
  await row(page, 'new/b').waitFor()
  await row(page, 'new/c').waitFor({ state: 'detached' })
})

test('a long branch is read in pages, and typing jumps within it', async () => {
  await write(node, numbered('long', 5000))
  const page = await open('topics/long/00003')
  await becomes(() => active(page), 'long/00003')
  await see(row(page, 'long'), '1,000+')
  await page.keyboard.press('End')
  await page.getByText('Show more').click()
  await row(page, 'long/00200').waitFor()
  await page.keyboard.type(' 04321\n')
  await becomes(() => active(page), 'long/04321')
  await write(node, [{ topic: 'long/04322', payload: 'changed' }])
  await see(row(page, 'long/04322'), 'changed')
  assert((await page.getByRole('row').count()) < 50)
  assert((await page.getByRole('treegrid').getAttribute('aria-rowcount')) < 250)
  await page.getByText('Show from the beginning').click()
  await row(page, 'long/00000').waitFor()
})

test('every name is reachable', async () => {
  const topics = ['/a', 'odd//b/', 'odd/../c', 'odd/a b?c=d&e%2F', 'odd/\u{1f333}', 'odd/\uff5e']
  await write(
    node,
    topics.map((topic, index) => ({ topic, payload: `number ${index}` })),
  )
  const page = await open('topics')
  for (const [index, topic] of topics.entries()) {
    await enter(page, { 'Jump to a name or topic': topic })
    await page.keyboard.press('Enter')
    await see(page.getByRole('region'), `number ${index}`)
    await see(row(page, topic), `number ${index}`)
  }
  await go(page, 'topics/$SYS/broker/version')
  await see(row(page, '$SYS/broker/version'), /\d\.\d/)
})

test('seen values are compared with all their digits', async () => {
  const page = await open('topics/meter')
  for (const digit of range(2)) {
    await write(node, [
      { topic: 'meter', payload: `{"id":1234567890123456789${digit},"unit":"kWh"}`, content_type: 'application/json' },
    ])
    await see(page, `${digit + 1} value`)
  }
  await press(page, 'Compare')
  await becomes(
    () => dialog(page).locator('mark').allTextContents(),
    range(2).map((digit) => `  "id": 1234567890123456789${digit},\n`),
  )
})

test('a paused or hidden tree keeps its values, and then catches up', async () => {
  await write(node, [{ topic: 'lamp', payload: 'first' }])
  const [page, witness] = [await open('topics/lamp'), await open('topics/lamp')]
  const hide = (value) =>
    page.evaluate((value) => {
      Object.defineProperty(document, 'hidden', { value, configurable: true })
      document.dispatchEvent(new Event('visibilitychange'))
    }, value)
  for (const [name, stop] of Object.entries({ paused: () => page.keyboard.press('p'), hidden: hide })) {
    await row(page, 'lamp').waitFor()
    await stop(true)
    for (const round of range(4)) {
      await write(node, [{ topic: 'lamp', payload: `${name} ${round}` }])
      await see(witness, `${name} ${round}`)
    }
    assert.doesNotMatch(await row(page, 'lamp').textContent(), new RegExp(`${name} [123]`))
    await stop(false)
    await see(row(page, 'lamp'), `${name} 3`)
  }
})

test('a search explains a mistake, and can be widened', async () => {
  await write(node, [{ topic: 'garden/fern', payload: 'very dry' }])
  const page = await open('search')
  await enter(page, { 'Topic filter': 'house/#/x', 'Value contains': 'VERY DRY' }, 'Search')
  await page.locator('[name=_filter][aria-invalid]').waitFor()
  await enter(page, { 'Topic filter': 'house/+' }, 'Search')
  await page.getByText('Search everywhere').click()
  await see(page, '1 topic found')
  await see(page, 'garden/fern')
})

test('a search states that it is not updated, and can be refreshed', async () => {
  const page = await open('search?contains=orchid')
  await see(page, 'This result is not updated.')
  for (const [index, found] of ['1 topic found', '2 topics found'].entries()) {
    await write(node, [{ topic: `garden/orchid-${index}`, payload: 'dry' }])
    await press(page, 'Refresh')
    await see(page, new RegExp(`${found}.*This list is not updated`))
  }
})

test('Watch shows events, and the true rate beside its sample', async () => {
  const page = await open('watch?filter=door/%23')
  await see(page, '0/s')
  await press(page, 'Publish…')
  await enter(dialog(page), { Topic: 'door/bell', Payload: 'ring' }, 'Publish')
  await see(page.getByRole('row', { name: 'event door/bell' }), 'ring')
  await assert.rejects(call('GET', `${node.url}/v1/topics/door/bell`), /404/)
  await Promise.all([see(page, /\d{3}\/s, showing 100/), write(node, numbered('door', 2000))])
  assert.equal(await page.locator('tbody tr').count(), 100)
})

test('seven tabs at one node all work', async () => {
  const context = (await open('topics/shared')).context()
  for (const tab of await Promise.all(range(6).map(() => context.newPage())))
    await tab.goto(`${node.url}/console/#/topics/shared`)
  for (const [index, tab] of context.pages().entries()) {
    await press(tab, index ? 'Edit' : 'Set value')
    await enter(dialog(tab), { Payload: `from tab ${index}` }, 'Save')
    for (const other of context.pages()) await see(other.getByRole('region'), `from tab ${index}`)
  }
})
