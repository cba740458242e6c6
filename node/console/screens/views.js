// Views: the list, and the rows, groups and errors of one view.

import { get, hasStatus, send } from '../net/api.js'
import { hasRight } from '../net/link.js'
import { confirm } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import { field, form, showError, submit } from '../ui/form.js'
import * as format from '../ui/format.js'
import { parseJson } from '../ui/message.js'
import { heading, linkTo, live, livePages, PAGE_ROWS, table, tiles } from '../ui/page.js'
import { warningsOf } from '../ui/warnings.js'
import { badge, button, empty, WRITES } from '../ui/widgets.js'
import { editView, errorTable, rowTable } from './view-editor.js'

const ADMIN = { ...WRITES, 'data-needs': 'admin' }
const TONES = /** @type {const} */ ({ active: 'good', building: 'warn', paused: 'warn', failed: 'bad', unknown: 'plain' })
/** Besides `rows` and `errors`, the values are those of `group_level`. */
const SHOWN = {
  rows: 'Rows',
  'level-1': 'Groups by 1 key element',
  'level-2': 'Groups by 2 key elements',
  'level-3': 'Groups by 3 key elements',
  'level-all': 'Groups by whole key',
  'level-0': 'The total',
  errors: 'Errors',
}

/** @type {(view: Api['DefinitionStatus'] & Pick<Api['ViewStatus'], 'replacement'>) => string} */
function remarkOf({ progress, reason, replacement }) {
  if (replacement) return `new definition: ${remarkOf(replacement) || replacement.state}`
  return (
    reason ??
    (progress
      ? `${format.number(progress.done)} of ${format.number(progress.total)} records, ${format.seconds(progress.seconds_left)} left`
      : '')
  )
}

/** @type {OpenScreen} */
export function open(root, route, signal) {
  if (route.path) return openView(root, route, signal)
  const list = live(signal, async () =>
    table(
      (await get('/v1/views', {}, signal)).items,
      [
        ['View', ({ name }) => linkTo('views', name)],
        ['State', (view) => [badge(TONES[view.state], view.state), h('div', 'hint', remarkOf(view))]],
        ['Topic filter', ({ definition }) => definition.filter, 'mono'],
        ['Rows', ({ rows }) => format.number(rows), 'number'],
        ['Errors', ({ errors }) => format.number(errors), 'number'],
        ['Behind by', ({ lag_s }) => format.seconds(lag_s), 'number'],
        ['On disk', ({ bytes }) => format.bytes(bytes), 'number'],
      ],
      empty('No views', 'Define one to sort, count or sum topics by a field of their values.'),
    ),
  )
  root.append(
    heading(
      'Views',
      'Ordered indexes over the values of topics. Every node keeps them current.',
      button('New view', () => editView(), { ...ADMIN, class: 'primary' }),
    ),
    warningsOf(signal, 'views'),
    list,
  )
}

/** @type {OpenScreen} */
function openView(root, { path: name, query }, signal) {
  const read = () => get('/v1/views/{name}', { name }, signal)
  async function remove() {
    await send('delete', '/v1/views/{name}', { name })
    location.assign('#/views')
  }
  const actions = [
    button('Edit', async () => editView(await read()), ADMIN),
    button(
      'Delete…',
      () =>
        confirm(
          `Delete the view ${name}?`,
          'Its queries and feeds end. The topics stay.',
          'Delete',
          remove,
          `Deleted the view ${name}.`,
        ),
      ADMIN,
    ),
  ]
  // Rows need only the right to read their topics.
  const status = live(signal, async () => hasRight('admin') && figuresOf(await read()))
  const fields = [
    field('Show', 'show', query.get('show') ?? 'rows', { options: SHOWN }),
    field('From key', 'startkey', query.get('startkey'), { class: 'mono', placeholder: '["lisbon"]' }),
    field('To key', 'endkey', query.get('endkey'), { class: 'mono' }),
    field('Order', 'order', query.get('order') ?? 'asc', { options: { asc: 'Ascending', desc: 'Descending' } }),
  ]
  const range = form('inline', fields, submit('Apply', { class: null }), (values) =>
    location.assign(format.href('views', name, values)),
  )
  root.append(
    heading(name, h('a', { href: '#/views' }, '← All views'), actions),
    warningsOf(signal, 'views', name),
    status,
    range,
    itemsOf(name, query, range, signal),
  )
}

/** @param {Api['ViewStatus']} view */
const figuresOf = (view) =>
  tiles([
    [
      'State',
      view.state,
      remarkOf(view) ||
        `at ${view.nodes.filter(({ state }) => state === view.state).length} of ${format.counted(view.nodes.length, 'node')}`,
    ],
    ['Rows', format.number(view.rows), `from ${view.definition.filter}`],
    ['Errors', format.number(view.errors), 'records that cannot be indexed'],
    ['Behind by', format.seconds(view.lag_s), 'the oldest write not yet indexed'],
  ])

/** @type {(name: string, query: URLSearchParams, range: HTMLFormElement, signal: AbortSignal) => HTMLElement} */
function itemsOf(name, query, range, signal) {
  const limit = PAGE_ROWS
  if (query.get('show') === 'errors') {
    return livePages(
      signal,
      (cursor) => get('/v1/views/{name}/errors', { name, limit, cursor }, signal),
      ({ items }) => errorTable(items, empty('No errors')),
    )
  }
  // A plain word is meant as a string.
  const [startkey, endkey] = ['startkey', 'endkey'].map((bound) => {
    const text = query.get(bound) || undefined
    return text && parseJson(text) === undefined && !/^\s*["[{]/.test(text) ? JSON.stringify(text) : text
  })
  const group_level = query.get('show')?.split('level-')[1]
  const selection = /** @type {const} */ ({
    startkey,
    endkey,
    group_level,
    order: query.get('order') === 'desc' ? 'desc' : 'asc',
  })
  const refused = new AbortController()

  /** @param {string | undefined} cursor */
  const load = (cursor) =>
    get('/v1/views/{name}/rows', { name, limit, ...(cursor ? { cursor } : selection) }, signal).catch((error) => {
      if (hasStatus(error, 400)) {
        refused.abort()
        element.remove()
        showError(range, error)
      }
      throw error
    })
  const element = livePages(AbortSignal.any([signal, refused.signal]), load, ({ items }) => {
    const nothing = empty(startkey || endkey ? 'No rows in this range' : 'No rows')
    if (!group_level) return rowTable(/** @type {Api['ViewRow'][]} */ (items), nothing)
    return table(
      /** @type {Api['ViewGroup'][]} */ (items),
      [
        ['Key', ({ key }) => JSON.stringify(key), 'mono'],
        ['Count', ({ count }) => format.number(count), 'number'],
        ['Sum', ({ sum }) => format.number(sum), 'number'],
        ['Minimum', ({ min }) => format.number(min), 'number'],
        ['Maximum', ({ max }) => format.number(max), 'number'],
      ],
      nothing,
    )
  })
  return element
}
