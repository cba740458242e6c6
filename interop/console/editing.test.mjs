// Edits, deletions and their undoing.

import assert from 'node:assert/strict'
import { afterEach, test } from 'node:test'

import { becomes, eventually, range, withLifetime } from '../support/check.mjs'
import { call } from '../support/http.mjs'
import { before, closePages, dialog, download, enter, go, openPage, press, row, see } from './support/browser.mjs'
import { numbered, startNodes, stored, write } from './support/data.mjs'
import { randomEdits } from './support/edits.mjs'

const [node] = await startNodes()
const open = (route) => openPage(`${node.url}/console/#/${route}`)
const payloads = async (filter) => (await stored(node, filter)).map(({ payload }) => payload)
const isDeletion = (request) => request.method() === 'DELETE'
afterEach(closePages)

/** A write moves the expiry by at most the time since `began`, and by rounding to seconds. */
function assertSameExpiry(record, former, began) {
  const driftMs = Math.abs(record.expires_at - former.expires_at) / 1000
  assert(driftMs < performance.now() - began + 2000, `the expiry has moved by ${driftMs} ms`)
}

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

// This one is first: the page opens `a` by itself only if no larger branches fill the screen.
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
  await page.locator('.manual:focus article').waitFor()
  // Back over the link to the HTTP reference.
  await keys('Shift+Tab', 'Shift+Tab', 'Enter')
  await see(page, 'Use the single keys')
  await keys('Tab', 'Space', 'Escape', '/')
  assert.equal(await page.locator('#search input:focus').count(), 0)
})

test('an edit keeps properties, QoS, expiry and line ends', async () => {
  const user_properties = [...PROPERTIES.user_properties, ['timestamp', '1700000000']]
  await write(node, [
    { topic: 'kept/lasting', payload: 'a\r\nb', qos: 2, ...PROPERTIES, user_properties },
    { topic: 'kept/expiring', payload: 'a\r\nb', qos: 0, expiry_s: 7200, ...PROPERTIES },
  ])
  await call('PUT', `${node.url}/v1/defaults/kept`, { expiry_s: 600 })
  for (const former of await stored(node, 'kept/#')) {
    const page = await startEdit(former.topic, 'a\nc')
    const began = performance.now()
    await press(page, 'Save')
    await see(page, 'Saved kept/')
    const [edited] = await stored(node, former.topic)
    assertSameExpiry(edited, former, began)
    assert.deepEqual(edited, { ...former, ...PROPERTIES, payload: 'a\r\nc', expires_at: edited.expires_at })
  }
})

async function save(page, button = 'Save') {
  await press(dialog(page), button)
  await dialog(page).waitFor({ state: 'detached' })
}

const SEED = Number(process.env.SEED ?? 1)

test(`the editor returns every byte that was not edited, with SEED=${SEED}`, async () => {
  const page = await open('topics/random')
  const field = dialog(page).getByLabel('Payload')
  const read = async () => {
    const [{ payload, payload_base64, ...rest }] = await stored(node, 'random')
    return { ...rest, base64: payload_base64 ?? Buffer.from(payload).toString('base64') }
  }
  for (const { bytes, content_type, changes, edited } of randomEdits(SEED, Number(process.env.ROUNDS ?? 20))) {
    await write(node, [
      { topic: 'random', ...PROPERTIES, payload_format: 0, content_type, payload_base64: bytes.toString('base64') },
    ])
    const former = await read()
    for (const [replacements, expected] of [
      [[], bytes],
      [changes, edited],
    ]) {
      await press(page, 'Edit')
      for (const [old, text] of replacements) {
        await field.evaluate(
          (area, old) => area.setSelectionRange(area.value.indexOf(old), area.value.indexOf(old) + old.length),
          old,
        )
        await page.keyboard.insertText(text)
      }
      await field.press('Control+Enter')
      await page.waitForFunction(() => !document.querySelector('dialog') || document.querySelector('dialog [role=alert]'))
      if (replacements.length && (await dialog(page).count())) await save(page, 'Save anyway')
      assert.equal(await dialog(page).count(), 0)
      assert.deepEqual(await read(), { ...former, base64: expected.toString('base64') })
    }
  }
})

test('mixed line ends stay with their lines, or the edit is refused', async () => {
  const long = (line) => range(2100).reduce((text, index) => text + line(index) + ['\r\n', '\n', '\r'][index % 3], '')
  const [distinct, repeated] = [long(String), long((index) => index % 2)]
  for (const [payload, edited, isRefused] of [
    ['a\r\nb\nc\rd\ne', 'new\r\na\r\nc\rd\ne\r\nlast'],
    ['a\r\nbc\nd\re\rf\n', 'a\r\nb\r\nc\nd\ref\n'],
    [`${distinct}a`, `new\r\n${distinct}b`],
    [`a${repeated}a`, `b${repeated}b`],
    [`${repeated}a`, `new\r\n${repeated}b`, true],
  ]) {
    await write(node, [{ topic: 'mixed', payload }])
    const page = await open('topics/mixed')
    await press(page, 'Edit')
    // Typing thousands of lines is slow.
    await page.locator('[name=_payload]').evaluate((area, text) => (area.value = text), edited)
    await press(page, 'Save')
    await see(page, isRefused ? 'in one place at a time' : 'Saved mixed')
    assert.deepEqual(await payloads('mixed'), [isRefused ? payload : edited])
    await page.close()
  }
})

test('an edit of one user property leaves the others', async () => {
  const others = [
    ['a=b', 'c'],
    ['a', 'b=c'],
    ['', ''],
    ['timestamp', '2026-01-01T00:00:00Z'],
    ['timestamp', '31.12.2026'],
  ]
  await write(node, [{ topic: 'labelled', payload: 'a', user_properties: [...others, ['note', 'x=1\r\ny=old']] }])
  const page = await startEdit('labelled', 'a')
  await page.getByText('Expiry, QoS and properties').click()
  const field = dialog(page).getByLabel('User properties')
  await field.fill((await field.inputValue()).replace('old', 'new'))
  await save(page)
  assert.deepEqual((await stored(node, 'labelled'))[0].user_properties, [...others, ['note', 'x=1\r\ny=new']])
})

for (const [state, offset] of [
  ['ahead', 86_400_000],
  ['behind', -86_400_000],
]) {
  test(`edit and undo keep the expiry while the browser's clock is ${state}`, async () => {
    const topic = `${state}/lease`
    await write(node, [{ topic, payload: 'a', expiry_s: 3600 }])
    const [former] = await stored(node, topic)
    const page = await startEdit(topic, 'b')
    await page.clock.setSystemTime(Date.now() + offset)
    await save(page)

    await go(page, `topics/${state}`)
    await see(page, 'This branch')
    await withLifetime(async (expiry_s) => {
      await write(node, [
        { topic: 'early', payload: 'a', expiry_s },
        { topic: `${state}/brief`, payload: 'a', expiry_s },
        { topic: 'timer', payload: 'a', expiry_s },
      ])
      await press(page, 'Delete…')
      await press(dialog(page), 'Delete')
      await see(page, /Deleted \d topic/)
      if ((await payloads('early')).length) return
      await press(page, 'Undo')
      await see(page, 'Restored')
      return false
    })
    await see(page, 'Deleted 2 topics')
    await becomes(() => payloads('timer'), [])
    const began = performance.now()
    await press(page, 'Undo')
    await see(page, 'Restored 1 topic. Left 1 that expired meanwhile.')
    const [restored] = await stored(node, topic)
    assert.equal(restored.payload, 'b')
    assertSameExpiry(restored, former, began)
  })
}

test('a value that expires during its edit returns only by choice', async () => {
  const page = await open('topics/fleeting')
  await page.clock.setSystemTime(Date.now() - 86_400_000)
  await see(page, 'Set value')
  await withLifetime(async (expiry_s) => {
    await write(node, [{ topic: 'fleeting', payload: 'a', expiry_s }])
    await page.getByRole('button', { name: /^(Edit|Set value)$/ }).click()
    if ((await dialog(page).getByLabel('Payload').inputValue()) === 'a') return
    await page.keyboard.press('Escape')
    return false
  })
  await becomes(() => payloads('fleeting'), [])
  await enter(dialog(page), { Payload: 'b' }, 'Save')
  await see(dialog(page), 'Deleted or expired')
  await save(page, 'Overwrite with yours')
  assert.deepEqual(await payloads('fleeting'), ['b'])
})

test('broken JSON is saved only after a question', async () => {
  const page = await open('topics/target')
  for (const [payload, broken, content_type] of [
    ['{"target":21}', '{"target":21,5}'],
    ['21', '21,5'],
    ['off', '{"target":21,5}'],
    ['{"temp":NaN,"target":21}', '{"temp":NaN,"target":22}', 'application/json'],
  ]) {
    await write(node, [{ topic: 'target', payload, content_type }])
    await press(page, 'Edit')
    await enter(dialog(page), { Payload: broken }, 'Save')
    await see(dialog(page), 'This is not JSON')
    await dialog(page).getByLabel('Content type').press('Enter')
    assert.deepEqual(await payloads('target'), [payload])
    await save(page, 'Save anyway')
    assert.deepEqual(await payloads('target'), [broken])
  }

  await press(page, 'Publish event')
  await page.getByLabel('Retain').check()
  await enter(dialog(page), { Payload: '[1,]' }, 'Publish')
  await save(page, 'Publish anyway')
  assert.deepEqual(await payloads('target'), ['[1,]'])

  await press(page, 'Edit')
  await enter(dialog(page), { Payload: '[2,]', 'Content type': 'application/json' }, 'Save')
  await see(dialog(page), 'or change the content type')
  await enter(dialog(page), { Payload: '[warn] plain text', 'Content type': '' })
  await save(page)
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
    await becomes(() => dialog(page).locator('mark').allTextContents(), ['theirs\n', 'mine\n'])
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
