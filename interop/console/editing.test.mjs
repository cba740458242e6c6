// Edits, deletions and their undoing.

import assert from 'node:assert/strict'
import { afterEach, test } from 'node:test'

import { becomes, eventually, range } from '../support/check.mjs'
import { call } from '../support/http.mjs'
import { before, closePages, dialog, download, enter, go, openPage, press, row, see } from './support/browser.mjs'
import { numbered, startNodes, stored, write } from './support/data.mjs'

const [node] = await startNodes()
const open = (route) => openPage(`${node.url}/console/#/${route}`)
const payloads = async (filter) => (await stored(node, filter)).map(({ payload }) => payload)
const isDeletion = (request) => request.method() === 'DELETE'
afterEach(closePages)

const PROPERTIES = {
  content_type: 'text/csv',
  payload_format: 1,
  response_topic: 'replies/7',
  correlation_data_base64: 'AP8=',
  user_properties: [
    ['a=b', ' c '],
    ['twice', '1'],
    ['twice', '2'],
  ],
}

async function startEdit(topic, text) {
  const page = await open(`topics/${topic}`)
  await press(page, 'Edit')
  await enter(dialog(page), { Payload: text })
  return page
}

test('an edit keeps properties, QoS, expiry and line ends', async () => {
  const user_properties = [...PROPERTIES.user_properties, ['timestamp', '1700000000']]
  await write(node, [
    { topic: 'kept/lasting', payload: 'a\r\nb', qos: 2, ...PROPERTIES, user_properties },
    { topic: 'kept/expiring', payload: 'a\r\nb', qos: 0, expiry_s: 7200, ...PROPERTIES },
  ])
  await call('PUT', `${node.url}/v1/defaults/kept`, { expiry_s: 600 })
  for (const former of await stored(node, 'kept/#')) {
    const page = await startEdit(former.topic, 'a\nc')
    await press(page, 'Save')
    await see(page, 'Saved kept/')
    const [edited] = await stored(node, former.topic)
    assert(Math.abs(edited.expires_at - former.expires_at) < 10e6)
    assert.deepEqual(edited, { ...former, ...PROPERTIES, payload: 'a\r\nc', expires_at: edited.expires_at })
  }
})

for (const [choice, expected] of [
  ['Keep this one', 'theirs'],
  ['Overwrite with yours', 'mine'],
]) {
  test(`after a concurrent write the user chooses: ${choice}`, async () => {
    await write(node, [{ topic: 'contested', payload: 'first' }])
    const page = await startEdit('contested', 'mine')
    await write(node, [{ topic: 'contested', payload: 'theirs' }])
    await press(page, 'Save')
    await becomes(() => dialog(page).locator('mark').allTextContents(), ['theirs\n', 'mine\n'], 20)
    assert.deepEqual(await payloads('contested'), ['theirs'])
    await press(page, choice)
    await dialog(page).waitFor({ state: 'detached' })
    assert.deepEqual(await payloads('contested'), [expected])
  })
}

test('input survives a refusal, Escape and another screen', async () => {
  const page = await open('topics')
  await press(page, 'New topic')
  await enter(dialog(page), { Topic: 'draft/#', Payload: 'long work' }, 'Save')
  await page.locator('[name=_topic][aria-invalid]').waitFor()
  await page.keyboard.press('Escape')
  await go(page, 'cluster')
  await press(page, 'Continue')
  await enter(dialog(page), { Topic: 'draft/1' }, 'Save')
  await see(row(page, 'draft/1'), 'long work')
})

for (const [isApplied, verdict] of [
  [true, 'your value stands'],
  [false, 'the former value stands'],
]) {
  test(`after 504 the page reads again: ${verdict}`, async () => {
    await write(node, [{ topic: 'unsure', payload: 'former' }])
    const page = await startEdit('unsure', 'mine')
    await page.route('**/v1/transactions*', async (route) => {
      if (isApplied) await route.fetch()
      await route.fulfill({
        status: 504,
        contentType: 'application/problem+json',
        json: { status: 504, type: '/problems/outcome-unknown' },
      })
    })
    await press(page, 'Save')
    await see(page, verdict)
  })
}

test('of 10,000 deleted topics the changed ones remain, and undo restores the others exactly', async () => {
  const kinds = [
    PROPERTIES,
    { payload: '{ "n": 1.10,\r\n "id": 12345678901234567890 }', content_type: 'application/json' },
    { payload: undefined, payload_base64: '/wCA/g==' },
    { payload: '\ufeff\0text', user_properties: [['timestamp', '1700000000']] },
  ]
  const all = numbered('many', 10_000).map((message, index) => ({ ...message, qos: index % 3, ...kinds[index % 4] }))
  await write(node, all)
  await call('PUT', `${node.url}/v1/defaults/many`, { expiry_s: 3600 })
  const page = await open('topics/many')
  let expected
  await before(page, isDeletion, async () => {
    await write(
      node,
      range(100).map((index) => ({ topic: all[index * 99].topic, payload: 'changed' })),
    )
    expected = await stored(node, 'many/#')
  })
  await press(page, 'Delete…')
  await see(page, /many\/00019\s+… and 9,980 more/)
  await press(dialog(page), 'Delete')
  await see(page, 'Deleted 9,900 topics. Kept 100 that changed meanwhile.')
  assert.deepEqual(await payloads('many/#'), Array(100).fill('changed'))
  await press(page, 'Show which')
  await see(dialog(page), 'many/09801')
  await press(page, 'Close')
  await press(page, 'Dismiss')
  await press(page, 'Undo…')
  await press(page, 'Undo')
  await see(page, 'Restored 9,900 topics.')
  assert.deepEqual(await stored(node, 'many/#'), expected)
})

test('found topics are exported and deleted, and undo leaves newer values', async () => {
  await write(node, numbered('found', 4))
  const page = await open('search?filter=found/%2B')
  await see(page, '4 topics found')
  const file = await download(page, 'Export all')
  await press(page, 'Select all')
  await page.getByLabel('Select found/00000').uncheck()
  await before(
    page,
    (request) => isDeletion(request) && request.url().endsWith('1'),
    () => write(node, [{ topic: 'found/00001', payload: 'changed' }]),
  )
  await press(page, 'Delete 3…')
  await press(dialog(page), 'Delete')
  await see(page, '2 topics found')
  await write(node, [{ topic: 'found/00002', payload: 'newer' }])
  await press(page, 'Undo')
  await see(page, 'Restored 1 topic. Left 1 that already had a value.')
  assert.deepEqual(await payloads('found/#'), ['value 0', 'changed', 'newer', 'value 3'])
  await node.ctl(`import --overwrite ${file}`)
  assert.deepEqual(
    await payloads('found/#'),
    range(4).map((index) => `value ${index}`),
  )
})

test('nothing is deleted that the user has not seen', async () => {
  await write(node, numbered('seen', 2))
  const page = await open('search?filter=seen/%2B&value_contains=value')
  await see(page, '2 topics found')
  await press(page, 'Select all')
  await write(node, [{ topic: 'seen/00001', payload: 'no match' }])
  await press(page, 'Delete 2…')
  await press(dialog(page), 'Delete')
  await see(page, 'Deleted 1 topic. Kept 1')

  await go(page, 'topics/seen')
  await press(page.getByRole('region'), 'Delete…')
  await see(page, 'Delete 1 topic?')
  await write(node, [{ topic: 'seen/added', payload: 'new' }])
  await press(dialog(page), 'Delete')
  await see(page, 'there are now 2')
  assert.deepEqual(await payloads('seen/#'), ['no match', 'new'])
})

test('a copy above 20 MiB is offered as a file first', async () => {
  for (const { topic } of numbered('large', 36)) await write(node, [{ topic, payload: 'x'.repeat(600_000) }])
  const count = async () => (await node.get('topics?prefix=large&count=true')).count
  const page = await open('topics/large')
  await press(page, 'Delete…')
  await press(dialog(page), 'Delete')
  const file = await download(page, 'Save the copy')
  assert.equal(await count(), 36)
  await press(dialog(page), 'Delete')
  await becomes(count, 0)
  await node.ctl(`import --overwrite ${file}`)
  assert.equal(await count(), 36)
})

test('browse, edit, delete and undo by keyboard alone', async () => {
  await write(node, [
    { topic: 'a/fern', payload: 'dry' },
    { topic: 'a/ivy', payload: 'dry' },
  ])
  const page = await open('topics')
  const keys = async (...all) => {
    for (const key of all) await page.keyboard.press(key)
  }
  await row(page, 'a/ivy').waitFor()
  await keys('ArrowLeft')
  await row(page, 'a/ivy').waitFor({ state: 'detached' })
  await keys('ArrowRight')
  await row(page, 'a/ivy').waitFor()
  await keys('ArrowRight', 'ArrowDown', 'Enter', 'e')
  await see(page, 'Edit a/ivy')
  await keys('Control+a', ...'wet', 'Control+Enter')
  await see(page, 'Saved a/ivy')
  await keys('ArrowLeft', 'Delete')
  await see(page, 'Delete 2 topics?')
  await keys('Enter')
  await see(page, 'Deleted 2 topics')
  assert.deepEqual(await payloads('a/#'), [])
  await eventually(async () => {
    await keys('Tab')
    assert.equal(await page.evaluate(() => document.activeElement.textContent), 'Undo')
  })
  await keys('Enter')
  await becomes(() => payloads('a/#'), ['dry', 'wet'])

  await keys('?')
  await see(page, 'Use the single keys')
  await keys('Shift+Tab', 'Space', 'Escape', '/')
  assert.equal(await page.locator('#search input:focus').count(), 0)
})
