// History: the earlier values of a topic, the changes of a branch, the tree at an earlier moment, and the list of histories.
// Only that list is polled: rows that offer an undo must not move under the pointer.

import { get, guardOf, Problem, send } from '../net/api.js'
import { on } from '../net/link.js'
import { missingNote, saveHistory } from '../topics/past.js'
import { ask, confirm, inform } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import { beside, field, form, lines, submit } from '../ui/form.js'
import * as format from '../ui/format.js'
import { oneLine, payloadOf, propertiesOf, writerOf } from '../ui/message.js'
import { heading, intro, live, loaded, morePages, PAGE_ROWS, table } from '../ui/page.js'
import { warningsOf } from '../ui/warnings.js'
import { button, empty, tab, WRITES } from '../ui/widgets.js'
import { changesOf, NO_VALUES, previewRevert } from './history-changes.js'
import { valuesOfTopic } from './history-values.js'

/**
 * @typedef {object} Past the part of a history that the address selects
 * @property {string} topic empty for all topics
 * @property {string} filter the topic and all beneath it
 * @property {number} revision the last one that is shown
 * @property {Api['Horizon']} horizon
 * @property {Record<string, string>} moment `at` or `revision` of the address; both are empty for the present
 * @property {AbortSignal} signal
 */

const ADMIN = { ...WRITES, 'data-needs': 'admin' }
const LINK = { class: 'link' }
const HOUR_S = 3600
const MIB = 1024 * 1024

/** @type {Record<string, (past: Past) => Content | Promise<Content>>} */
const PARTS = { Values: valuesOfTopic, Changes: changesOf, Deletions: (past) => changesOf(past, true), Tree: treeOf }

const reopen = () => dispatchEvent(new Event('hashchange'))

/** @type {OpenScreen} */
export function open(root, { path: topic, query }, signal) {
  const titles = [...Object.keys(PARTS).slice(topic ? 0 : 1), 'Settings']
  const current = titles.find((title) => title.toLowerCase() === query.get('show')) ?? titles[0]
  const moment = { at: query.get('at') ?? '', revision: query.get('revision') ?? '' }
  const filter = topic ? `${topic}/#` : '#'
  const links = titles.map((title) => {
    const href = format.href('history', topic, { show: title.toLowerCase(), ...moment })
    return tab(title, href, title === current, title === 'Settings' ? 'admin' : undefined)
  })
  const present = h('a', { class: 'button', href: format.href('topics', topic) }, 'Show in Topics')
  root.append(
    heading(topic ? `History of ${topic}` : 'History', 'Earlier values, their writers, and undo.', present),
    h('nav', { class: 'tabs', 'aria-label': 'Sections' }, links),
  )
  if (current === 'Settings') return root.append(...settings(filter, signal))

  async function load() {
    const selection = { filter: current === 'Values' ? topic : filter, limit: 1, values: false }
    const { horizon, partial, revision: latest } = await get('/v1/history', selection, signal)
    const earlier = moment.revision ? { as_of: Number(moment.revision) } : moment.at && { as_of_time: moment.at }
    const revision = earlier ? (await get('/v1/topics', { ...selection, ...earlier }, signal)).revision : latest
    const extent = `Complete from ${format.dateTime(horizon.time)}, shown up to revision ${revision}.`
    const refresh = !earlier && [' This page is not updated. ', button('Refresh', reopen, LINK)]
    const shown = { filter: selection.filter, until: revision, where: current === 'Deletions' ? NO_VALUES : undefined }
    const save = current !== 'Tree' && button('Export CSV', () => saveHistory(shown, signal))
    return [
      h('div', 'heading', h('p', 'hint', extent, partial && ' Topics without a history are absent.', refresh), save),
      await PARTS[current]({ topic, filter, revision, horizon, moment, signal }),
    ]
  }
  const content = load().catch((error) => {
    if (error instanceof Problem && error.body.type === '/problems/no-history') return noHistory(filter)
    const horizon = error instanceof Problem && error.body.horizon
    if (horizon) return missingNote('This moment lies before the oldest kept value. Enter a later one in “As of”.', horizon)
    throw error
  })
  root.append(chooser(topic, moment, current.toLowerCase()), loaded(content))
  on('deleted', reopen, signal)
}

/** @type {(topic: string, moment: Past['moment'], show: string) => HTMLElement} */
function chooser(topic, { at, revision }, show) {
  const local = at && format.dateTime(Date.parse(at) * 1000)
  const fields = [
    field('Topic or branch', 'topic', topic, { class: 'mono', placeholder: 'All topics' }),
    field('As of', 'at', revision || local, { placeholder: 'Now', hint: 'A revision, 14:30, or 2026-12-01 14:30:15' }),
  ]
  return form('inline', fields, submit('Show', { class: null }), (values) => {
    const address = format.href('history', values.topic.replace(/(^|\/)#$/, ''), { show, ...parseMoment(values.at.trim()) })
    if (new URL(address, location.href).href === location.href) reopen()
    else location.assign(address)
  })
}

/** @type {(text: string) => Past['moment']} with the time in UTC, so that a link means the same in every zone */
function parseMoment(text) {
  if (/^\d*$/.test(text)) return { revision: text }
  const today = format.dateTime(Date.now() * 1000).slice(0, 10)
  const [, day = today, time] = /^(?:(\d{4}-\d\d-\d\d)[ T])?(\d\d?:\d\d.*)$/.exec(text) ?? []
  const at = new Date(`${day}T${time?.replace(/^\d:/, '0$&')}`).toJSON()
  if (!at) throw new Problem({ field: 'at', detail: `“${text}” is neither a revision nor a time.` })
  return { at }
}

/** @param {Past} past */
function treeOf({ topic, filter, revision, moment, signal }) {
  /** @type {(label: string, topic: string, show?: string) => HTMLElement} */
  const link = (label, topic, show = 'tree') => h('a', { href: format.href('history', topic, { show, ...moment }) }, label)
  /** @param {string} topic */
  async function showRecord(topic) {
    const { items } = await get('/v1/topics', { filter: topic, as_of: revision, details: true, json: false }, signal)
    for (const record of items) inform(topic, [payloadOf(record), propertiesOf(record)], true)
  }
  const selection = { topic: topic || undefined, as_of: revision, limit: PAGE_ROWS, details: true, json: false, preview: 256 }
  const list = morePages(
    (cursor) => get('/v1/children', { ...selection, cursor }, signal),
    (children) =>
      table(
        children,
        [
          [
            'Name',
            (child) => (child.topic ? link(child.name || '(empty)', child.topic, child.beneath ? 'tree' : '') : '(empty)'),
          ],
          ['Value', ({ record }) => record && button(oneLine(record), () => showRecord(record.topic), LINK), 'mono clip'],
          ['Time', ({ record }) => format.dateTime(record?.timestamp)],
          ['Written by', ({ record }) => (record ? writerOf(record) : null)],
          ['Topics', (child) => (child.beneath ? format.atLeast(child.beneath, child.beneath_is_partial) : null), 'number'],
        ],
        empty('No topics were beneath it at this moment'),
      ),
  )
  const parent = topic.split('/').slice(0, -1).join('/')
  const revert = button('Revert to this state…', () => previewRevert('Revert', { filter, to: revision }), {
    ...WRITES,
    'data-refusal': !moment.at && !moment.revision && 'Enter an earlier moment in “As of” first.',
  })
  return [intro(topic && link(`← ${parent || 'All topics'}`, parent), revert), list]
}

/** @param {string} filter */
function noHistory(filter) {
  const advice = 'A history keeps replaced and deleted values from its creation on. An administrator can create one.'
  return h('div', 'card', empty('No history is kept here', advice, createButton(filter)))
}

/** @param {string} filter */
const createButton = (filter) => button('New history', () => edit(filter), { ...ADMIN, class: 'primary' })

/** @type {(filter: string, signal: AbortSignal) => HTMLElement[]} */
function settings(filter, signal) {
  /** @param {string} name */
  const remove = (name) =>
    confirm(`Delete the history ${name}?`, 'Its earlier values are erased. The topics stay.', 'Delete', () =>
      send('delete', '/v1/histories/{name}', { name }),
    )
  /** @param {Api['HistoryStatus']} history */
  const actions = (history) => [
    button('Edit', () => edit(history.filter, history), ADMIN),
    button('Delete…', () => remove(history.name), ADMIN),
  ]
  const list = live(signal, async () =>
    table(
      (await get('/v1/histories', {}, signal)).items,
      [
        ['History', ({ name }) => name],
        ['Topic filter', ({ filter, skip }) => [filter, skip?.map((each) => h('div', 'hint', `except ${each}`))], 'mono'],
        ['Complete from', ({ horizon }) => format.dateTime(horizon.time)],
        ['Kept for', ({ keep_s }) => format.seconds(keep_s), 'number'],
        ['Changes', ({ changes }) => format.number(changes), 'number'],
        ['Size', ({ bytes, keep_bytes }) => `${format.bytes(bytes)} of ${format.bytes(keep_bytes)}`, 'number'],
        ['Actions', actions, 'controls'],
      ],
      empty('No histories'),
    ),
  )
  return [
    intro('All histories of the cluster. The first bound that one reaches drops its oldest changes.', createButton(filter)),
    warningsOf(signal, 'histories'),
    list,
  ]
}

/** @type {(filter: string, former?: Api['HistoryStatus']) => void} */
function edit(filter, former) {
  const { keep_s = 168 * HOUR_S, keep_bytes = 1024 * MIB, keep_changes, skip } = former ?? {}
  const fixed = { class: 'mono', required: true, readonly: Boolean(former) }
  const hint = 'One filter a line. Skip secrets: deleting a topic does not erase its earlier values.'
  const fields = [
    beside(field('Name', 'name', former?.name, fixed), field('Topic filter', 'filter', filter, fixed)),
    field('Skip', 'skip', skip?.join('\n'), { rows: 2, hint }),
    beside(
      field('Keep for, hours', 'keep_s', keep_s && keep_s / HOUR_S, { placeholder: 'No limit' }),
      field('Keep at most, MiB', 'keep_bytes', keep_bytes / MIB, { required: true }),
    ),
  ]
  const guard = guardOf(former)
  ask(former ? `Edit the history ${former.name}` : 'New history', fields, 'Save', async (values) => {
    /** @type {(field: string, unit: number) => number} */
    function amount(field, unit) {
      const result = Math.round(Number(values[field]) * unit)
      if (Number.isFinite(result) && result > 0) return result
      throw new Problem({ field, detail: `“${values[field]}” is not a number above 0.` })
    }
    const bounds = {
      keep_s: values.keep_s ? amount('keep_s', HOUR_S) : null,
      keep_bytes: amount('keep_bytes', MIB),
      keep_changes,
    }
    const body = { filter: values.filter, skip: lines(values.skip), ...bounds }
    await guard((headers) => send('put', '/v1/histories/{name}', { name: values.name }, { body, headers }))
    reopen()
  })
}
