// The stored values of one topic: a chart of a number in them, their writers, and their differences.

import { get } from '../net/api.js'
import { chart } from '../ui/chart.js'
import { inform } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import { field, valuesOf } from '../ui/form.js'
import { dateTime, seconds, writer } from '../ui/format.js'
import { linesOf, parseJson, propertiesOf, SHOWN_MAX } from '../ui/message.js'
import { loaded, morePages, table } from '../ui/page.js'
import { sideBySide } from '../ui/versions.js'
import { button, empty, WRITES } from '../ui/widgets.js'
import { changeOf, previewRevert, undoButton } from './history-changes.js'

/** @import { Past } from './history.js' */

const ROWS = 50
const STEPS = 400
const DEPTH_MAX = 8
const FIELDS_MAX = 100
/** By their seconds. */
const PERIODS = { 900: '15 minutes', 3600: '1 hour', 86400: '24 hours', 604800: '7 days', Infinity: 'All' }

/**
 * The first page that is not empty, or the last.
 *
 * @type {(past: Past, query: Query<'/v1/history', 'get'>) => Promise<Api['PastPage']>}
 */
async function read(past, query) {
  const shown = { details: true, json: false, preview: SHOWN_MAX }
  const page = await get('/v1/history', { topic: past.topic, until: past.revision, ...shown, ...query }, past.signal)
  return page.next && !(page.steps ?? page.items).length ? read(past, { ...query, cursor: page.next }) : page
}

/** @param {Past} past */
export async function valuesOfTopic(past) {
  /** @param {string} [cursor] */
  const load = (cursor) => read(past, { order: 'desc', limit: ROWS, cursor })
  const latest = await load()
  /** @param {Api['ChangeItem']} item */
  function actions(item) {
    // The oldest value may have been written before the horizon.
    const request = { filter: past.topic, to: Math.max(item.revision, past.horizon.revision) }
    return [
      button('Compare', () => compare(past, item)),
      item.deleted
        ? undoButton(past.topic, item)
        : !item.late && item.replaced_by && button('Revert to…', () => previewRevert('Revert', request), WRITES),
    ]
  }
  const list = morePages(
    async (cursor) => (cursor ? load(cursor) : latest),
    (items) =>
      table(
        items,
        [
          ['Time', ({ timestamp }) => dateTime(timestamp)],
          ['Value', changeOf, 'mono clip'],
          ['Written by', writer],
          ['Revision', ({ revision }) => revision, 'number'],
          ['Actions', actions, 'controls'],
        ],
        empty('No values of this topic', 'Changes, Deletions and Tree include the topics beneath it.'),
      ),
  )
  return [plot(past, latest.items), list]
}

/**
 * Shows a value beside the one that the topic held before.
 *
 * @type {(past: Past, item: Api['ChangeItem']) => Promise<void>}
 */
async function compare(past, item) {
  const { items } = await read(past, { order: 'desc', limit: ROWS, until: item.revision - 1 })
  const versions = [items.find(({ late }) => !late) ?? [], item].flat().map((version) => ({
    title: `Revision ${version.revision}${version.publisher ? `, by ${writer(version)}` : ''}`,
    text: version.deleted ? '(no value)' : linesOf(version),
  }))
  const remark = versions.length === 1 && h('p', 'hint', 'The history has no earlier value.')
  inform(`Change of ${past.topic}`, [sideBySide(versions), remark, !item.deleted && propertiesOf(item)], true)
}

/**
 * The paths of the numbers in a JSON value, as in RFC 9535.
 *
 * @type {(value: unknown, path?: string[]) => string[]}
 */
function pathsIn(value, path = []) {
  if (typeof value === 'number') return [`$${path.join('')}`]
  if (!value || typeof value !== 'object' || path.length === DEPTH_MAX) return []
  /** @param {string} name */
  const step = (name) => (/^[a-z_]\w*$/i.test(name) ? `.${name}` : `[${Array.isArray(value) ? name : JSON.stringify(name)}]`)
  const members = Object.entries(value).slice(0, FIELDS_MAX)
  return members.flatMap(([name, member]) => pathsIn(member, [...path, step(name)]))
}

/** @type {(past: Past, latest: Api['ChangeItem'][]) => Content} */
function plot(past, latest) {
  const paths = [...new Set(latest.flatMap(({ payload }) => pathsIn(parseJson(payload ?? ''))))].slice(0, FIELDS_MAX)
  if (!paths.length) return null
  const result = h('div')
  const choice = h(
    'form',
    { class: 'inline', onchange: draw },
    field('Field', 'path', paths[0], { options: Object.fromEntries(paths.map((path) => [path, path])) }),
    field('Period before the last change', 'period', 86_400, { options: PERIODS }),
  )
  function draw() {
    const { path, period } = valuesOf(choice)
    result.replaceChildren(loaded(chartOf(past, path, latest[0].timestamp, Number(period))))
  }
  draw()
  return h('div', 'card stack tall', choice, result)
}

/** @type {(past: Past, path: string, end: number, period_s: number) => Promise<Content>} */
async function chartOf(past, path, end, period_s) {
  const [oldest] = (await read(past, { limit: 1 })).items
  const from = Math.max(end - period_s * 1e6, oldest?.timestamp ?? end)
  const step_s = Math.ceil((end - from + 1) / 1e6 / STEPS)
  const query = { from: new Date(from / 1000).toJSON(), step_s, path, limit: 2 * STEPS }
  let page = await read(past, query)
  const steps = page.steps ?? []
  while (page.next) {
    page = await read(past, { ...query, cursor: page.next })
    steps.push(...(page.steps ?? []))
  }

  /** @type {(name: string, value: (step: Api['PastStep']) => number, summary: number) => import('../ui/chart.js').Series} */
  function series(name, value, summary) {
    /** @type {[number, number][]} */
    const points = []
    for (const [index, step] of steps.entries()) {
      // The first value may be older than the period. The last one of a step holds through the empty steps after it.
      const [next, following] = [step.at + step_s * 1e6, steps[index + 1]?.at ?? end]
      points.push([Math.max(step.at, from), value(step)])
      if (following > next) points.push([Math.max(next, from), step.last], [Math.max(following, from), step.last])
    }
    return { name, points, summary }
  }
  /** @param {'sum' | 'count'} name */
  const total = (name) => steps.reduce((sum, step) => sum + step[name], 0)
  const lines = [series('Mean', ({ sum, count }) => sum / count, total('sum') / total('count'))]
  if (steps.some(({ min, max }) => min < max))
    lines.push(
      series('Maximum', ({ max }) => max, Math.max(...steps.map(({ max }) => max))),
      series('Minimum', ({ min }) => min, Math.min(...steps.map(({ min }) => min))),
    )
  return chart(`${path} in steps of ${seconds(step_s)}`, lines)
}
