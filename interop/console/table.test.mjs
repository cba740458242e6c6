// The table of objects.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { afterEach, test } from 'node:test'

import mqtt from 'mqtt'

import { createAdmin } from '../support/admin.mjs'
import { becomes, range } from '../support/check.mjs'
import { call } from '../support/http.mjs'
import { before, closePages, dialog, download, enter, fullyLoaded, go, openPage, press, row, see } from './support/browser.mjs'
import { fleet, numbered, startNodes, stored, untilAcquainted, write } from './support/data.mjs'

const nodes = await startNodes()
const [node] = nodes
const api = (method, path, body) => call(method, `${node.url}/v1/${path}`, body)
const open = (route, options) => openPage(`${node.url}/console/#/${route}`, options)
const openTable = (filter, more = {}) => open(`table?${new URLSearchParams({ filter, ...more })}`)
const put = (values) =>
  write(
    node,
    Object.entries(values).map(([topic, payload]) => ({ topic, payload })),
  )
const payloads = async (filter) => Object.fromEntries((await stored(node, filter)).map(({ topic, payload }) => [topic, payload]))
const isWrite = (request) => request.method() === 'POST'
const isLaterPage = (request) => request.url().includes('cursor=')
const editor = (page) => page.getByRole('form', { name: 'Edit the cell' })
const roots = (page) => page.getByRole('rowheader').allTextContents()
const titles = (page) => page.getByRole('columnheader').evaluateAll((all) => all.map(({ ariaLabel }) => ariaLabel))
const csv = async (page) => readFileSync(await download(page, 'Export CSV'), 'utf8').split('\r\n')
await write(node, [...fleet('fleet', 300), ...numbered('many', 6000)])
afterEach(closePages)

async function cell(page, topic, title) {
  await page.getByRole('columnheader', { name: title, exact: true }).waitFor()
  return row(page, topic).locator(`> :nth-child(${(await titles(page)).indexOf(title) + 1})`)
}

async function filterBy(page, title, text) {
  await enter(page, { [`Filter ${title}`]: '' })
  await page.keyboard.type(text)
  await page.keyboard.press('Enter')
}

async function type(page, topic, title, text) {
  await (await cell(page, topic, title)).dblclick()
  await editor(page).getByRole('textbox').fill(text)
}

async function edit(page, topic, title, text) {
  await type(page, topic, title, text)
  await page.keyboard.press('Enter')
  await see(page, `Saved ${title} of ${topic}.`)
}

test('the first rows fill the grid, however many columns appear with them', async () => {
  for (const count of [8, 14, 20]) {
    const json = Object.fromEntries(range(count).map((index) => [`field${index}`, index]))
    await write(
      node,
      range(99).map((index) => ({ topic: `still${count}/${index}`, json })),
    )
    const page = await openTable(`still${count}/+`)
    await see(page, '99 objects')
    const [grid, last] = await Promise.all(
      [page.locator('.objects'), page.getByRole('row').last()].map((each) => each.boundingBox()),
    )
    assert(last.y + last.height >= grid.y + grid.height, `${count} columns: only ${(await roots(page)).length} rows are drawn`)
  }
})

test('on a phone, values come first, and the query and tools unfold', async () => {
  await write(
    node,
    range(30).map((index) => ({
      topic: `rooms/a-customer-with-a-long-name/cold-room-${index}`,
      json: index ? { heat: 4 } : { alarm: 'door', heat: 4 },
    })),
  )
  const page = await open('table?filter=rooms/%2B/%2B', { viewport: { width: 360, height: 740 } })
  await see(page, '30 objects')
  const { x, y, width } = await page.getByRole('gridcell', { name: '4' }).first().boundingBox()
  assert(y < 740 / 2 && x < 360 / 2 && x + width < 360, `the first value is at ${x}, ${y}`)
  await press(page, 'Query and tools')
  await enter(page, { 'Search text': 'room-29' }, 'Show')
  await see(page, /^1 object$/)
  assert.equal((await csv(page)).length, 3)
})

test('a branch opens as a table, which is sorted and filtered, and has its state in the address', async () => {
  const page = await open('topics/fleet')
  await page.getByRole('region').getByRole('link', { name: 'Table' }).click()
  await see(page, /^300 objects$/)
  assert.equal(await page.getByLabel('Objects', { exact: true }).inputValue(), 'fleet/+/+')
  const columns = 'desired.interval meta.plate meta.model presence.online presence.user state.battery state.km state.locked'
  assert.deepEqual(await titles(page), ['topic', ...columns.split(' '), 'History', 'Session'])

  await filterBy(page, 'state.battery', '< 3')
  await filterBy(page, 'topic', 'l')
  await press(page, 'Sort by state km')
  await press(page, 'Sort by state km')
  await press(page, 'Columns')
  await page.getByRole('checkbox', { name: 'meta.model' }).click()
  const expected = ['fleet/lisbon/v00273', 'fleet/lisbon/v00101', 'fleet/lisbon/v00041']
  await see(page, '7 of 8 columns')
  await becomes(() => roots(page), expected)

  const copy = await openPage(page.url())
  await becomes(() => roots(copy), expected)
  assert.deepEqual(await titles(copy), await titles(page))
  assert.equal(await copy.getByLabel('Filter state.battery').inputValue(), '< 3')
  assert.equal(await copy.getByRole('columnheader', { name: 'state.km' }).getAttribute('aria-sort'), 'descending')
  await press(copy, 'Clear filters')
  await see(copy, /^300 objects/)
  await copy.goBack()
  await becomes(() => roots(copy), expected)
})

test('the header opens filters of objects as a table, and a mistake is marked', async () => {
  const page = await open('table')
  await page.getByRole('link', { name: 'many' }).click()
  await see(page, 'The first 1,000 of 6,000 objects')
  await enter(page, { 'Search topics': 'fleet/osaka/+' })
  await page.keyboard.press('Enter')
  await see(page, /^75 objects$/)
  await filterBy(page, 'meta.model', 'city')
  await see(page, /^25 objects$/)
  await enter(page, { Condition: '$.state.km < 10 || $.state.km >> 440' }, 'Show')
  await see(page, 'column 32: unexpected `>`')
  await enter(page, { Condition: '$.state.km < 30 || $.state.km > 440' }, 'Show')
  await becomes(() => roots(page), ['fleet/osaka/v00003', 'fleet/osaka/v00015'])
})

test('rows enter, move and leave, and a pause and other types are stated', async () => {
  await put({ 'live/a/level': '1', 'live/b/level': '2', 'live/c/level': '50' })
  const page = await openTable('live/+', { order_by: '$.level', '$.level': '<20' })
  await becomes(() => roots(page), ['live/a', 'live/b'])
  await enter(page, { 'Filter level': 'half typed' })
  await put({ 'live/a/level': '9', 'live/c/level': '5', 'live/c/added': 'new' })
  await becomes(() => roots(page), ['live/b', 'live/c', 'live/a'])
  await see(await cell(page, 'live/c', 'added'), 'new')
  assert.equal(await page.locator('input:focus').inputValue(), 'half typed')
  await filterBy(page, 'level', '<20')
  await put({ 'live/b/level': 'low' })
  await see(page, '1 object cannot be judged')
  await becomes(() => roots(page), ['live/c', 'live/a'])

  await press(page, 'Pause')
  await see(page, 'Paused at')
  await api('DELETE', 'topics?filter=live/%23')
  await press(page, 'Resume')
  await see(page, 'No object matches')
})

test('odd names and values stay text in cells, filters and the file', async () => {
  const NAME = `a'b"] || $.c\\`
  const VALUE = `" || true || "<b>`
  const json = JSON.stringify({ [NAME]: VALUE, '=sum': '=1+1', texts: '-5', list: [1, 'a'], none: null, lines: '\tx\ny' })
  await put({
    '@odd/1': json.replace('{', '{"id":8949020000123456789,"cold":-1.50,'),
    '@odd/2': JSON.stringify({ [NAME]: '+1' }),
  })
  const page = await openTable('@odd/+')
  await see(await cell(page, '@odd/1', 'id'), '8949020000123456789')
  assert.deepEqual(await csv(page), [
    `\ufeff"topic","id","cold","[""a'b\\""] || $.c\\\\""]","[""=sum""]","texts","list","none","lines"`,
    `"'@odd/1",8949020000123456789,-1.50,""" || true || ""<b>","'=1+1","'-5","[1,""a""]",null,"'\tx\ny"`,
    `"'@odd/2",,,"'+1",,,,,`,
    '',
  ])
  const title = `[${JSON.stringify(NAME)}]`
  await press(page, `Sort by ${NAME}`)
  await press(page, `Sort by ${NAME}`)
  await becomes(() => roots(page), ['@odd/2', '@odd/1'])
  const sent = page.waitForRequest(/params=/)
  await filterBy(page, title, VALUE)
  assert.doesNotMatch(new URL((await sent).url()).searchParams.get('where'), /true/)
  await becomes(() => roots(page), ['@odd/1'])
  await filterBy(page, 'id', '8949020000123456788')
  await see(page, 'No object matches')
})

test('the file has all matches of one revision', async () => {
  const page = await openTable('many/+', { order: 'desc', limit: '100' })
  await see(page, 'The first 100 of 6,000 objects')
  await before(page, isLaterPage, () => put({ 'many/05999': 'later' }))
  assert.deepEqual(
    (await csv(page)).slice(1, -1),
    numbered('many', 6000).map(({ topic, payload }) => `"${topic}","${payload}"`),
  )
  await see(page, '6,000 objects, ordered by topic')
})

test('an export continues without its node', async () => {
  const page = await openPage(`${nodes[2].url}/console/#/table/many`)
  await see(page, '6,000 objects')
  await fullyLoaded(page)
  await before(page, isLaterPage, () => nodes[2].kill())
  const lines = (await csv(page)).slice(1, -1)
  await nodes[2].start()
  await untilAcquainted(nodes)
  assert.deepEqual([lines.length, new Set(lines).size], [6000, 6000])
})

test('an edit changes only its cell, in the topic that holds it', async () => {
  const first = {
    'edit/a': '{"name":"own"}',
    'edit/a/state': '{ "id": 8949020000123456789,\r\n "2": 1.0, "battery": 5, "note": null }',
    'edit/b/state/battery': '6',
    'edit/b/state/mode': 'ON',
    'edit/c/other': '1',
  }
  await put(first)
  const properties = { content_type: 'application/json', user_properties: [['a', 'b']], expiry_s: 3600, qos: 2 }
  await write(node, [{ topic: 'edit/a/state', payload: first['edit/a/state'], ...properties }])
  const [record] = await stored(node, 'edit/a/state')
  const page = await openTable('edit/+')
  await edit(page, 'edit/a', 'state.battery', '9007199254740993')
  await edit(page, 'edit/a', 'state.note', '[null]')
  await edit(page, 'edit/a', 'state.mode', '7')
  await edit(page, 'edit/a', 'name', 'mine')
  await edit(page, 'edit/b', 'state.battery', '60')
  await edit(page, 'edit/b', 'state.mode', 'OFF')
  await edit(page, 'edit/c', 'state.battery', '70')
  const state = '{ "id": 8949020000123456789,\r\n "2": 1.0, "battery": 9007199254740993, "note": [null],"mode":"7" }'
  assert.deepEqual(await payloads('edit/#'), {
    'edit/a': '{"name":"mine"}',
    'edit/a/state': state,
    'edit/b/state/battery': '60',
    'edit/b/state/mode': 'OFF',
    'edit/c/other': '1',
    'edit/c/state': '{"battery":70}',
  })
  const [edited] = await stored(node, 'edit/a/state')
  assert.deepEqual(edited, { ...record, payload: state, expires_at: edited.expires_at })
  assert(Math.abs(edited.expires_at - record.expires_at) < 60e6)

  await press(page, 'Undo…')
  const undos = page.getByRole('button', { name: 'Undo', exact: true })
  for (let left = 7; left > 0; await becomes(() => undos.count(), --left)) await undos.first().click()
  assert.deepEqual(await payloads('edit/#'), first)
})

test('an edit keeps its input and the writes of others', async () => {
  await put({ 'race/a/state': '{"level":1,"km":1}', 'race/b/state': '{"level":2,"km":1}' })
  const page = await openTable('race/+', { order_by: '$.state.level' })
  await type(page, 'race/a', 'state.km', '4,2')
  await put({ 'race/a/state': '{"level":3,"km":1}' })
  await see(await cell(page, 'race/a', 'state.level'), '3')
  assert.deepEqual(await roots(page), ['race/a', 'race/b'])
  await page.keyboard.press('Enter')
  await see(editor(page), 'This is not a number or JSON')
  assert.equal(await page.locator('input:focus').inputValue(), '4,2')
  await editor(page).getByRole('textbox').fill('42')
  await before(page, isWrite, () => put({ 'race/a/state': '{"level":4,"km":1}' }))
  await press(page, 'Save')
  await becomes(() => roots(page), ['race/b', 'race/a'])
  assert.equal((await payloads('race/#'))['race/a/state'], '{"level":4,"km":42}')

  await type(page, 'race/b', 'state.km', '5')
  await before(page, isWrite, () => put({ 'race/b/state': '{"level":2,"km":8}' }))
  await press(page, 'Save')
  await see(editor(page), 'someone else has changed this value to 8')
  assert.equal((await payloads('race/#'))['race/b/state'], '{"level":2,"km":8}')
  await press(page, 'Save')
  await see(page, 'Saved state.km of race/b')
  await put({ 'race/b/state': '{"level":2,"km":9}' })
  await press(page, 'Undo')
  await see(page, 'someone else has changed this value to 9')
  assert.equal((await payloads('race/#'))['race/b/state'], '{"level":2,"km":9}')
})

test('the keyboard alone reaches the last row, edits it and opens its history', async () => {
  const page = await openTable('fleet/+/+')
  await see(page, /^300 objects$/)
  const keys = async (...all) => {
    for (const key of all) await page.keyboard.press(key)
  }
  await page.getByRole('button', { name: 'Export CSV' }).focus()
  await keys('Tab', 'Control+End', 'ArrowRight', 'Enter', '9', 'Escape', 'Enter', '5', 'Enter')
  await see(page, 'Saved desired.interval of fleet/osaka/v00299')
  const active = page.locator(`#${await page.locator('[role=grid]:focus').getAttribute('aria-activedescendant')}`)
  await see(active, /^5$/)
  assert((await roots(page)).length < 50)
  await keys('End', 'ArrowLeft', 'Enter')
  await see(page, 'History of fleet/osaka/v00299')
})

test('a row opens the session of its user, or of the client that is named like it', async (context) => {
  await createAdmin(nodes, 'correct horse', 'observe')
  await api('PUT', 'security/users/v7', { password: 'correct horse' })
  await api('PUT', 'presence', { topic: 'linked/x/%u/presence' })
  const connect = (options) => mqtt.connectAsync({ port: node.ports.mqtt, reconnectPeriod: 0, ...options })
  const all = [{ clientId: 'tracker', username: 'v7', password: 'correct horse' }, { clientId: 'a-pump' }, { clientId: 'b-pump' }]
  const clients = await Promise.all(all.map(connect))
  context.after(() => clients.forEach((client) => client.end(true)))
  await clients[2].publishAsync('linked/pump/state', '1', { retain: true, qos: 1 })
  const page = await openTable('linked/+')
  for (const [topic, client] of Object.entries({ 'linked/x': 'tracker', 'linked/pump': 'b-pump' })) {
    await press(row(page, topic), 'Session')
    await page.getByRole('heading', { name: client }).waitFor()
    await page.goBack()
  }
})

test('a busy node is tried again, and a refusal ends the table with its reason', async () => {
  const page = await open('table')
  const refuse = (route, status, detail) =>
    route.fulfill({ status, contentType: 'application/problem+json', json: { status, detail } })
  const busy = (route) => refuse(route, 429, 'Too many queries.')
  await put({ 'busy/a/x': '1', 'busy/b/x': '2' })
  await page.route(/v1\/topics/, busy, { times: 1 })
  await page.route(/feed=/, busy)
  await go(page, 'table/busy')
  await see(page, 'Node busy…')
  await see(page, 'Too many queries.')
  await page.unrouteAll()
  await see(page, /^2 objects$/)
  await page.route(/limit=5000/, busy, { times: 2 })
  assert.equal((await csv(page)).length, 4)

  const ending = (status) => (route) => {
    const first = { reset: true, count: 1, mismatched: 0, items: [{ topic: `busy/${status}`, index: 0, json: { x: 1 } }] }
    return route.fulfill({ body: `${JSON.stringify(first)}\n${JSON.stringify({ error: { status, detail: 'A reason.' } })}\n` })
  }
  await page.route(/feed=/, ending(429))
  await press(page, 'Show')
  await see(page, 'A reason. The rows are stale')
  assert.deepEqual(await roots(page), ['busy/429'])
  await page.route(/feed=/, ending(422))
  await see(page, 'Stopped')
  await see(page.getByRole('alert'), 'A reason.')
  await see(page, 'The rows are stale')
  await page.unrouteAll()
  await press(page, 'Try again')
  await see(page, /^Live$/)
})

test('each page is live, and another question begins at the first', async () => {
  await write(node, numbered('paged', 203))
  const page = await openTable('paged/+', { limit: '100' })
  const first = async () => (await roots(page))[0]
  await see(page, 'The first 100 of 203 objects')
  await page.getByRole('grid').press('Control+End')
  await press(page, 'Next')
  await becomes(first, 'paged/00100')
  await press(page, 'Next')
  await becomes(() => roots(page), ['paged/00200', 'paged/00201', 'paged/00202'])
  assert(await page.getByRole('button', { name: 'Next' }).isDisabled())
  await put({ 'paged/00000a': 'before', 'paged/00300': 'behind' })
  await see(page, /^4 of 205 objects$/)
  await press(page, 'Previous')
  await becomes(first, 'paged/00100')
  await press(page, 'Sort by topic')
  await becomes(first, 'paged/00300')
  await press(page, 'Next')
  await becomes(first, 'paged/00103')
})

test('the columns that were sorted before order the ties', async () => {
  await put({ 'ties/a': '{"x":2,"y":1}', 'ties/b': '{"x":1,"y":1}', 'ties/c': '{"x":1,"y":2}', 'ties/d': '{"x":2,"y":2}' })
  const page = await openTable('ties/+', { order_by: '$.y', order: 'desc' })
  const order = async () => (await roots(page)).map((root) => root.at(-1)).join('')
  await becomes(order, 'cdab')
  await press(page, 'Sort by x')
  await becomes(order, 'cbda')
  await press(page, 'Sort by x')
  await page.reload()
  await becomes(order, 'dacb')
  await press(page, 'Columns')
  await page.getByRole('checkbox', { name: 'y' }).click()
  await becomes(order, 'adbc')
})

test('a function is a column that is sorted, filtered and exported', async () => {
  await put({ 'calc/a': '{"level":"10"}', 'calc/a/online': 'true', 'calc/b/level': '9', 'calc/c/level': '"30"' })
  const page = await openTable('calc/+', { functions: 'time($.level)' })
  await see(page, /^3 objects$/)
  await see(await cell(page, 'calc/a', 'time($.level)'), /^\d{4}-\d\d-\d\d /)
  await edit(page, 'calc/a', 'level', '11')
  assert.deepEqual(await payloads('calc/a/#'), { 'calc/a': '{"level":"11"}', 'calc/a/online': 'true' })
  await press(page, 'Columns')
  await page.getByRole('checkbox', { name: 'time($.level)' }).click()
  await press(page, 'Add a function…')
  await enter(dialog(page), { Function: 'age($.level)' }, 'Add')
  await see(dialog(page), 'write `time()`')
  await enter(dialog(page), { Function: 'number($.level)' }, 'Add')
  await press(page, 'Sort by number($.level)')
  await filterBy(page, 'number($.level)', '< 20')
  await becomes(() => roots(page), ['calc/b', 'calc/a'])
  const lines = ['\ufeff"topic","level","online","number($.level)"', '"calc/a","11",true,11', '"calc/b",9,,9', '']
  assert.deepEqual(await csv(page), lines)
})

test('beside a function, a plain value and a later field are columns', async () => {
  await put({ 'whole/a': '5' })
  const page = await openTable('whole/+', { functions: 'bucket(topic)' })
  await see(await cell(page, 'whole/a', '(value)'), /^5$/)
  await put({ 'whole/b/late': '7' })
  await becomes(() => titles(page), ['topic', '(value)', 'late', 'bucket(topic)', 'History', 'Session'])
  await see(await cell(page, 'whole/b', 'late'), /^7$/)
})

test('a column finds a field of the own value, unless a child has its name', async () => {
  const first = { 'own/a': '{"x":1}', 'own/a/on': '1', 'own/b': '{"x":2}', 'own/c': '{"x":3}', 'own/c/x': '4' }
  await put({ ...first, 'own/d': '{".value":{"x":5}}', 'own/e': '{}', 'own/e/on': '1' })
  const page = await openTable('own/+', { columns: '$.x,$[".value"].x' })
  await see(page, /^5 objects/)
  assert.deepEqual(await titles(page), ['topic', 'x', '[".value"].x', 'History', 'Session'])
  assert.deepEqual((await csv(page)).slice(1, -1), ['"own/a",1,1', '"own/b",2,', '"own/c",4,3', '"own/d",5,5', '"own/e",,'])
  for (const name of 'acde') await edit(page, `own/${name}`, 'x', '7')
  await edit(page, 'own/c', '[".value"].x', '8')
  const changed = { 'own/a': '{"x":7}', 'own/c': '{"x":8}', 'own/c/x': '7', 'own/d': '{".value":{"x":7}}', 'own/e': '{"x":7}' }
  assert.deepEqual(await payloads('own/#'), { ...first, ...changed, 'own/e/on': '1' })
})

test('doubts have their causes, and lead to their objects', async () => {
  await put({ 'doubt/a/x': '1', 'doubt/b/x': 'low', 'doubt/c/x': '2' })
  const page = await openTable('doubt/+', { where: '$.x < 9' })
  const doubts = page.getByRole('listitem')
  await see(doubts, /^doubt\/b: .*string/)
  for (const name of ['y', 'z']) await put({ [`doubt/c/${name}`]: 'x'.repeat(600_000) })
  await see(doubts, /^doubt\/c: .*1 MiB/)
  await see(page, /^Live$/)
  await put({ 'doubt/b/x': '7' })
  await becomes(() => doubts.count(), 1)
  await doubts.getByRole('link', { name: 'doubt/c' }).click()
  await page.waitForURL(/#\/topics\/doubt\/c$/)
})

test('a search text finds a part of a root or a value, and each example is a condition', async () => {
  await put({ 'find/pump': '{"name":"A"}', 'find/b': `{"name":"Big PUMP') ||"}`, 'find/c': '{"name":4711}' })
  const page = await openTable('find/+', { search: 'pump' })
  await becomes(() => roots(page), ['find/b', 'find/pump'])
  await enter(page, { 'Search text': "p') ||" }, 'Show')
  await becomes(() => roots(page), ['find/b'])
  await enter(page, { 'Search text': '71' }, 'Show')
  await becomes(() => roots(page), ['find/c'])
  await enter(page, { Objects: 'fleet/+/+', 'Search text': 'BIKE', Condition: "contains(topic, 'osaka')" }, 'Show')
  await see(page, /^25 objects$/)
  await see(page, 'The search covers only topic, meta.plate, meta.model, presence.user, ')

  await press(page, 'Examples')
  const examples = await dialog(page).getByRole('definition').allTextContents()
  assert(examples.length)
  for (const where of examples) await api('GET', `objects?filter=find/%2B&where=${encodeURIComponent(where)}`)
})

test('without its node the rows are stale, until another node continues', async () => {
  await put({ 'lost/a/level': '1' })
  const page = await openPage(`${nodes[2].url}/console/#/table?filter=lost/%2B`)
  await fullyLoaded(page)
  await type(page, 'lost/a', 'level', '2')
  await page.route(/feed=/, (route) => route.abort())
  await nodes[2].kill()
  await see(page, 'The rows are stale')
  await put({ 'lost/b/level': '3' })
  assert.deepEqual(await roots(page), ['lost/a'])
  await page.unrouteAll()
  await see(page, /^2 objects$/)
  assert.equal(await page.getByText('The rows are stale').count(), 0)
  await press(page, 'Save')
  await becomes(() => page.locator('.number').allTextContents(), ['2', '3'])

  await nodes[1].kill()
  await see(page, 'No quorum.')
  await see(page, 'May be stale')
  await Promise.all([nodes[1].start(), nodes[2].start()])
  await untilAcquainted(nodes)
  await put({ 'lost/c/level': '4' })
  await see(page, /^3 objects$/)
  await see(page, /^Live$/)
})

test('a customer sees, counts and exports only its own, and writes only what it may', async () => {
  const rules = ['allow read fleet/berlin/+/state', 'allow read,write fleet/berlin/+/desired']
  await api('PUT', 'security/roles/customer', { rules })
  await api('PUT', 'security/users/ana', { roles: ['customer'], password: 'correct horse' })
  await api('PUT', 'security', { mode: 'enforce' })
  const page = await open('table', { isSignedOut: true })
  await enter(page.getByRole('dialog'), { User: 'ana', Password: 'correct horse' }, 'Sign in')
  await page.getByRole('button', { name: 'ana' }).waitFor()
  await go(page, 'table/fleet')
  await see(page, /^75 objects$/)
  assert.deepEqual(await titles(page), ['topic', 'desired.interval', 'state.battery', 'state.km', 'state.locked', 'History'])
  const lines = await csv(page)
  assert.deepEqual([lines.length, lines[1]], [77, '"fleet/berlin/v00000",30,0,0,true'])

  await edit(page, 'fleet/berlin/v00004', 'desired.interval', '10')
  await type(page, 'fleet/berlin/v00004', 'state.km', '0')
  await press(page, 'Save')
  await see(editor(page), 'right to put fleet/berlin/v00004/state')
  await press(page, 'Cancel')

  await api('PUT', 'security/roles/customer', { rules: ['allow read fleet/osaka/v00003/#'] })
  await becomes(() => roots(page), ['fleet/osaka/v00003'])
})
