// Earlier values, the tree at an earlier moment, revert and undo.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { afterEach, test } from 'node:test'

import { becomes, range } from '../support/check.mjs'
import { call } from '../support/http.mjs'
import { closePages, dialog, download, enter, go, openPage, press, see } from './support/browser.mjs'
import { numbered, startNodes, stored, write } from './support/data.mjs'

const [node] = await startNodes()
const api = (method, path, body) => call(method, `${node.url}/v1/${path}`, body)
const open = (route) => openPage(`${node.url}/console/#/${route}`, { timezoneId: 'Asia/Tokyo' })
const keep = (name) => api('PUT', `histories/${name}`, { filter: `${name}/#`, keep_bytes: 32 << 20 })
const set = (topic, payload) => write(node, [{ topic, payload }])
const payloads = async (filter) => (await stored(node, filter)).map(({ payload }) => payload)
const follow = (page, name) => page.getByRole('main').getByRole('link', { name, exact: true }).click()
const rowWith = (page, hasText) => page.getByRole('row').filter({ hasText })
const column = (page, title) => page.locator(`td[data-title="${title}"]`).allTextContents()
const csv = async (page, button = 'Export CSV') =>
  readFileSync(await download(page, button), 'utf8')
    .split('\n')
    .slice(0, -1)
const series = (topic, count) =>
  write(
    node,
    range(count).map((index) => ({ topic, payload: String(index), timestamp: Math.floor(Date.now() / 1000) - count + index })),
  )
const horizon = async (name) => (await api('GET', `history?filter=${name}/%23&limit=1`)).horizon.revision
afterEach(closePages)

/** Lets a history drop all but its last ten changes. */
async function trim(name) {
  const former = await horizon(name)
  await api('PUT', `histories/${name}`, { filter: `${name}/#`, keep_bytes: 32 << 20, keep_changes: 10 })
  await becomes(async () => (await horizon(name)) > former, true)
}

test('a history states that it is not updated, and can be refreshed', async () => {
  await keep('still')
  await set('still/a', 'first')
  const page = await open('history/still/a')
  await see(page, 'This page is not updated.')
  await set('still/a', 'second')
  await press(page, 'Refresh')
  await see(page, 'second')
})

test('a wrong deletion of a subtree is found and undone, while later writes stay', async () => {
  const binary = { topic: 'plant/7/seal', payload_base64: 'AP8=', qos: 2, user_properties: [['a', 'b']] }
  await write(node, [...numbered('plant/7', 300), binary])
  await keep('plant')
  const original = await stored(node, 'plant/7/#')
  await api('DELETE', 'topics?filter=plant/7/%23')
  await set('plant/7/00000', 'written again')
  await set('plant/7/valve', 'new')
  await write(node, numbered('plant/8', 2000))

  const page = await open('history')
  await follow(page, 'Deletions')
  await becomes(() => column(page, 'Change'), ['301 topics deleted'])
  await follow(page, 'plant/7/…')
  await press(page, 'Show more')
  await see(page, 'value 299')
  await page.goBack()
  await press(rowWith(page, '301 topics deleted'), 'Undo…')
  await see(dialog(page), 'Restores 300 topics. Keeps 2 topics that changed later.')
  assert.deepEqual(await payloads('plant/7/#'), ['written again', 'new'])
  await set('plant/7/00001', 'during the preview')
  await press(dialog(page), 'Undo')
  await see(page, 'Restored 299 topics.')

  assert.deepEqual((await stored(node, 'plant/7/#')).slice(2, -1), original.slice(2))
  assert.deepEqual((await payloads('plant/7/#')).toSpliced(2, 299), ['written again', 'during the preview', 'new'])
  assert.equal((await stored(node, 'plant/8/#')).length, 2000)
})

test('an undo of more topics than one request handles', async () => {
  await write(node, numbered('large', 10_050))
  await keep('large')
  await api('DELETE', 'topics?filter=large/%23&limit=20000')
  const page = await open('topics/large')
  await follow(page, 'History')
  await press(rowWith(page, '10,050 topics deleted'), 'Undo…')
  await see(dialog(page), 'Restores 10,050 topics.')
  await press(dialog(page), 'Undo')
  await see(page, 'Restored 10,050 topics.')
  assert.equal((await api('GET', 'topics?prefix=large&count=true')).count, 10_050)
})

test('values have a chart and differences, and an earlier one returns', async () => {
  const topic = 'room/<i>%?'
  const value = (heat) => JSON.stringify({ 'in °C': heat, note: '<i>\u202e' })
  await set(topic, value(0))
  await keep('room')
  for (const heat of range(59)) await set(topic, value(heat + 1))
  const page = await open(`topics/${encodeURIComponent(topic)}`)
  await see(page, 'First revision')
  await follow(page, 'History')
  await page.getByRole('img', { name: /in °C.*from 0 to 59/ }).waitFor()
  await press(rowWith(page, ':10,'), 'Compare')
  await becomes(() => dialog(page).locator('mark').allTextContents(), ['  "in °C": 9,\n', '  "in °C": 10,\n'])
  await press(page, 'Close')
  await press(page, 'Show more')
  await press(rowWith(page, ':0,'), 'Revert to…')
  await see(dialog(page), '<i>‹U+202E›')
  assert.equal(await page.locator('i').count(), 0)
  await press(dialog(page), 'Revert')
  await see(page, 'Restored 1 topic.')
  assert.deepEqual(await payloads('room/#'), [value(0)])
})

test('the legend of a chart describes the whole period', async () => {
  await keep('freezer')
  const start = Math.floor(Date.now() / 1000) - 3000
  for (const [after, payload] of [
    [0, '-25'],
    [0.1, '5'],
    [2000, '-22'],
    [2000.1, '-18'],
  ])
    await write(node, [{ topic: 'freezer/1', payload, timestamp: start + after }])
  const page = await open('history/freezer/1')
  await see(page, 'Maximum')
  assert.deepEqual(await page.locator('.legend > span').allTextContents(), ['Latest:-18', 'Mean:-15', 'Maximum:5', 'Minimum:-25'])
})

test('the preview of a revert marks a cut value', async () => {
  await keep('note')
  await set('note/1', 'short')
  await set('note/1', `x${'ü'.repeat(200)}`)
  const page = await open('history/note/1')
  await press(rowWith(page, 'short'), 'Revert to…')
  await becomes(() => column(page, 'Afterwards'), ['short'])
  assert.match((await column(page, 'Now'))[0], /^xü+…$/)
})

test('the changes of a branch that was busy long ago are listed without a gap', async () => {
  await keep('busy')
  await write(node, [...numbered('busy', 2500), ...numbered('elsewhere', 2500)])
  const page = await open('history/busy?show=changes')
  await press(page, 'Show more')
  const latest = range(100).map((index) => `value ${2499 - index}`)
  await becomes(() => column(page, 'Change'), latest)
})

test('a history is created, and its tree is reverted to a local time', async () => {
  await write(node, numbered('hall', 2))
  const page = await open('history/hall?show=tree')
  await see(page, 'No history is kept here')
  await press(page, 'New history')
  await enter(dialog(page), { Name: 'hall', 'Keep at most, MiB': '8' }, 'Save')
  await see(page, 'value 1')
  const second = Math.ceil(Date.now() / 1000) * 1000
  await becomes(async () => Date.now() > second, true)
  for (const name of ['00000', '00001', 'new']) await set(`hall/${name}`, 'wrong')

  await enter(page, { 'As of': 'noon' }, 'Show')
  await see(page, 'neither a revision nor a time')
  await enter(page, { 'As of': '2020-01-01 9:00' }, 'Show')
  await see(page, 'This moment lies before the oldest kept value')
  await enter(page, { 'As of': new Date(second).toLocaleString('sv', { timeZone: 'Asia/Tokyo' }) }, 'Show')
  await becomes(() => column(page, 'Value'), ['value 0', 'value 1'])
  await press(page, 'Revert to this state…')
  await see(dialog(page), 'Restores 2 topics. Deletes 1 topic.')
  await set('hall/00001', 'during the preview')
  await press(dialog(page), 'Revert')
  await see(page, 'Kept 1 topic that changed later.')
  assert.deepEqual(await payloads('hall/#'), ['value 0', 'during the preview'])

  await follow(page, 'Settings')
  await press(rowWith(page, 'hall/#'), 'Edit')
  await enter(dialog(page), { 'Keep for, hours': '' }, 'Save')
  await becomes(async () => (await api('GET', 'histories/hall')).keep_s, null)
  await press(rowWith(page, 'hall/#'), 'Delete…')
  await press(dialog(page), 'Delete')
  await rowWith(page, 'hall/#').waitFor({ state: 'detached' })
})

test('a history is exported with all its pages, as banyanctl writes it', async () => {
  await keep('sheet')
  await series('sheet/many', 1200)
  for (const payload of ['=1+1', '-5', 'say "a,b"']) await set('sheet/odd', payload)
  await write(node, [{ topic: 'sheet/odd', payload_base64: 'AP8=' }])
  await api('DELETE', 'topics/sheet/odd')
  const plain = (line) => line.replace(/["\ufeff]/g, '')
  const printed = async (selection) =>
    String(await node.ctl(`history show ${selection} --csv`))
      .trim()
      .split(/\r?\n/)
      .map(plain)

  const page = await open('history/sheet/odd')
  const lines = await csv(page)
  assert.equal(plain(lines[0]), 'topic,timestamp,revision,writer,user,deleted,value')
  const ends = lines.slice(1).map((line) => /"(true|false)",(.*)/.exec(line)[2])
  assert.deepEqual(ends, [`"'=1+1"`, '-5', '"say ""a,b"""', '"base64:AP8="', '""'])
  await go(page, 'history/sheet?show=deletions')
  await becomes(() => column(page, 'Change'), ['deleted'])
  assert.deepEqual(await csv(page), [lines[0], lines.at(-1)])
  await follow(page, 'Changes')
  await see(page, 'Show more')
  assert.deepEqual((await csv(page)).map(plain), await printed('sheet/#'))

  await go(page, 'history/sheet/many')
  const steps = (await csv(page, 'Export these steps as CSV')).map(plain)
  assert.equal(steps[0], 'topic,from,count,min,mean,max,last,sum,average,increase,resets,mismatched')
  assert.equal(
    steps.slice(1).reduce((sum, line) => sum + Number(line.split(',')[2]), 0),
    1200,
  )
  assert.equal((await csv(page, 'Export this period as CSV')).length, 1 + 1200)
})

test('a period or a moment before the oldest kept value gets a warning', async () => {
  await keep('young')
  await series('young/a', 3)
  const page = await open('history/young/a')
  await see(page, /This period begins before the oldest kept value. Values may be missing: .* only from 20/)
  await page.getByLabel('Period before the last change').selectOption('All')
  await see(page, 'Latest:')
  assert.equal(await page.getByText('Values may be missing').count(), 0)
  await enter(page, { 'As of': '2001-01-01 12:00' }, 'Show')
  await see(page, 'This moment lies before the oldest kept value')

  await go(page, 'topics/young/a')
  await press(page, 'Chart')
  await see(dialog(page), 'This period begins before the oldest kept value')
  await set('young/a', '3')
  await see(dialog(page), 'Latest:3')
  assert.equal((await csv(page, 'Export this period as CSV')).length, 5)
  await see(page, /Exported the changes. Values may be missing/)
})

test('later pages of a list say that the history has dropped changes', async () => {
  for (const show of ['values', 'changes']) {
    await keep(show)
    for (const index of range(70)) await set(`${show}/a`, `text ${index}`)
    const page = await open(`history/${show}/a?show=${show}`)
    await see(page, 'Show more')
    assert.equal(await page.getByText('Values may be missing').count(), 0)
    await trim(show)
    await press(page, 'Show more')
    await see(page, 'The history has dropped old changes since this list was opened')
  }
})
