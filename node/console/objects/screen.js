// Table: the live result of a query, with a row for each object.

import { alertOn } from '../alerts/editor.js'
import { alertsLast } from '../alerts/marks.js'
import { get, getText, hasStatus, Problem, whileBusy } from '../net/api.js'
import { hasRight, link, on } from '../net/link.js'
import { showUndoable } from '../topics/undo.js'
import { ask, guardInput, inform } from '../ui/dialog.js'
import { h, render } from '../ui/dom.js'
import { field, form, showError, submit } from '../ui/form.js'
import { counted, href, number, time } from '../ui/format.js'
import { heading, linkTo, loaded, pager } from '../ui/page.js'
import { badge, button, empty, facts, failure, fold, isPhone, loading, menu, onKey } from '../ui/widgets.js'
import { filterFor } from './branch.js'
import { grouped, isFunction, parseAnswer, pathsIn, titleOf } from './columns.js'
import { Grid } from './grid.js'
import { LiveResult } from './live.js'
import {
  filteredColumns,
  functionsOf,
  keysOf,
  LIMIT_DEFAULT,
  orderWithout,
  queryOf,
  searchedOf,
  selectionOf,
} from './question.js'

/** @import { Row } from './columns.js' */
/** @import { State } from './question.js' */

const DRAW_MS = 200
/** The columns that are shown until the user chooses, and those that can be chosen. */
const [COLUMNS_SHOWN, COLUMNS_MAX] = [30, 300]
/** The objects that show which columns exist. */
const SAMPLE_OBJECTS = 200
const LIMITS = { 100: '100', 1000: '1,000', 10000: '10,000' }
const HELP = [
  'A filter is a number, the beginning of a text, or a comparison such as < 20 or != idle.',
  'To edit a selected cell, click it again or press Enter.',
].join(' ')
const EXAMPLES = {
  'Both of two tests': '$.state.battery < 20 && $.state.locked == true',
  'Not yet applied': '!includes($.reported, $.desired)',
  'Silent for an hour': 'age($.state) > 3600',
  'Has a tag': "$.meta.tags[?@ == 'beta']",
  'One of these': "$.meta.model in ['cargo', 'city']",
  'A part of a text': "contains($.meta.name, 'pump')",
  'Sends "5" for 5': 'number($.state.battery) < 20',
  'As it was written': "text($.firmware) == '1.10'",
  'Within 2 km': 'distance($.lat, $.lon, 52.52, 13.4) < 2000',
  'A fixed tenth': 'bucket(topic) < 10',
}
const FUNCTIONS =
  'time($.state), number($.level), text($.firmware), length($.tags), bucket(topic) or distance($.lat, $.lon, 52.52, 13.4)'

const showExamples = () =>
  inform('Examples of conditions', facts(Object.entries(EXAMPLES).map(([name, text]) => [name, h('span', 'mono', text)])), true)

/** @type {OpenScreen} */
export function open(root, route, signal) {
  const screen = new TableScreen(root, signal)
  screen.navigate(route)
  return (route) => screen.navigate(route)
}

/** @param {AbortSignal} signal */
async function firstSteps(signal) {
  const { items } = await get('/v1/children', { limit: 20, beneath_max: 1, snapshot: false }, signal)
  const branches = items.filter(({ name, beneath }) => beneath && name && !name.startsWith('$'))
  return empty(
    'Choose the objects',
    'An object is a topic with all beneath it, such as one device. Enter a filter for them, or open a branch.',
    h(
      'div',
      'row branches',
      branches.map(({ name }) => h('a', { class: 'button', href: href('table', name) }, name)),
    ),
  )
}

class TableScreen {
  /** @type {State} */
  #state = {}
  #result = new LiveResult()
  /** @type {Set<string>} the columns found so far. They stay, so that a filter without matches can be corrected. */
  #found = new Set()
  /** @type {Set<string>} those of them that have had a string */
  #texts = new Set()
  /** @type {string[]} */
  #ordered = []
  /** @type {string[]} those that the present query searches */
  #searched = []
  /** @type {string[]} the `after` of each page before the present one */
  #positions = []
  #following = new AbortController()
  #isPaused = false
  #timer = 0
  #grid = new Grid(
    (changes) => this.#change(changes),
    () => this.#drawSoon(),
  )
  #criteria = form(
    'inline',
    [
      field('Objects', 'filter', '', { class: 'mono', placeholder: 'fleet/+/+', required: true }),
      field('Search text', 'search', '', { placeholder: 'Part of a name or value' }),
      field('Condition', 'where', '', { class: 'mono', placeholder: '!includes($.reported, $.desired)' }),
      field('Rows', 'limit', LIMIT_DEFAULT, { options: LIMITS }),
    ],
    [submit('Show'), button('Examples', showExamples)],
    (values) => this.#submit(values),
  )
  #status = h('span', { role: 'status' })
  #count = h('span', '')
  #clear = button(
    'Clear filters',
    () => this.#change(Object.fromEntries(filteredColumns(this.#state).map((path) => [path, '']))),
    { class: 'link' },
  )
  #actions = h('div', 'row tools')
  #fold = fold('Query and tools')
  #subject = h('span', 'mono')
  #summary = h('div', 'folded', this.#subject, this.#fold)
  /** Kept, because it is busy across updates. */
  #export = button('Export CSV', async () => {
    // Unlike the other modules, this one is loaded on demand.
    const { exportCsv } = await import('./csv.js').catch(() => {
      throw new Problem({ detail: 'The export could not be loaded: the node that served the page is down, or was upgraded.' })
    })
    const { columns, functions } = this.#state
    return exportCsv(selectionOf(this.#state, this.#searched), columns || functions ? this.#columns()[0] : [], this.signal)
  })
  #pager = h('div', '')
  #notes = h('div', 'contents')
  #start = h('div', 'card')
  #table = h(
    'div',
    'contents',
    h('div', 'heading', h('p', 'row', this.#status, this.#count, this.#clear), this.#actions),
    this.#notes,
    this.#grid.element,
    h('div', 'heading', this.#pager, h('p', { id: 'filter-help', class: 'hint' }, HELP)),
  )
  #nothing = h('div', 'nothing')

  /**
   * @param {HTMLElement} root
   * @param {AbortSignal} signal
   */
  constructor(root, signal) {
    this.signal = signal
    const search = h('a', { href: href('search') }, 'Search')
    const purpose = ['A live row for each object. ', search, ' finds single topics by their text.']
    root.classList.add('of-objects')
    root.append(heading('Table', purpose), this.#summary, this.#criteria, this.#start, this.#table)
    this.#grid.element.append(this.#nothing)
    onKey('p', () => this.#state.filter && this.#togglePause(), signal)
    on('link', () => this.#drawSoon(), signal)
    guardInput('Your edit of a cell', () => this.#grid.hasInput, signal)
  }

  /** @param {Route} route */
  navigate({ path: branch, query }) {
    const [former, state] = [this.#state, Object.fromEntries(query)]
    this.#state = state
    for (const control of this.#criteria.querySelectorAll(/** @type {'input'} */ ('input, select'))) {
      const name = control.name.slice(1)
      if (state[name] !== former[name]) control.value = state[name] ?? (name === 'limit' ? LIMIT_DEFAULT : '')
    }
    render(this.#subject, [state.filter, state.search, state.where].filter(Boolean).join(' · '))
    this.#table.hidden = this.#summary.hidden = !state.filter
    if (!state.filter) this.#fold.ariaExpanded = 'false'
    this.#start.hidden = Boolean(state.filter)
    if (state.filter !== former.filter) {
      ;[this.#result, this.#found, this.#texts, this.#ordered] = [new LiveResult(), new Set(), new Set(), []]
    }
    if (!state.filter) {
      const signal = this.#restart()
      const guess = async () => void location.replace(href('table', '', { filter: await filterFor(branch, signal) }))
      return this.#start.replaceChildren(loaded(whileBusy(async () => (branch ? guess() : firstSteps(signal)))))
    }
    const next = JSON.stringify(queryOf(state, this.#toSearch()))
    if (!former.filter || next !== JSON.stringify(queryOf(former, this.#searched))) {
      this.#positions = []
      this.#follow()
    }
    this.#draw()
  }

  /** @param {State} changes */
  #change(changes) {
    // The address may already have a change that has not been reported, such as a filter that a click on a title has ended.
    const state = Object.fromEntries(new URLSearchParams(location.hash.replace(/^[^?]*/, '')))
    location.assign(href('table', '', { ...state, ...changes }))
  }

  /** @param {State} values */
  #submit({ filter, search, where, limit }) {
    const changes = { filter, search, where, limit: limit === LIMIT_DEFAULT ? '' : limit }
    if (filter.endsWith('/#')) location.assign(href('table', filter.slice(0, -2)))
    else if (filter !== this.#state.filter) location.assign(href('table', '', changes))
    else if (Object.entries(changes).some(([name, value]) => value !== (this.#state[name] ?? ''))) this.#change(changes)
    else this.#follow()
  }

  /** @param {number} page */
  #turn(page) {
    const { after } = this.#result
    this.#positions = [...this.#positions, ...(after ? [after] : [])].slice(0, page)
    // With another state, the grid begins at its top.
    this.#state = { ...this.#state }
    this.#follow()
    this.#draw()
    // The pressed button is disabled while the page loads.
    this.#grid.element.querySelector(/** @type {'div'} */ ('[role=grid]'))?.focus()
  }

  #restart() {
    this.#following.abort()
    this.#following = new AbortController()
    showError(this.#criteria)
    return AbortSignal.any([this.signal, this.#following.signal])
  }

  #follow() {
    this.#isPaused = false
    const signal = this.#restart()
    this.#result.follow(
      () => this.#prepare(signal),
      signal,
      (isReset) => {
        // A screen reader announces the count of a new result, but not each change of it.
        if (isReset) this.#count.ariaLive = 'polite'
        else if (!this.#timer) this.#count.ariaLive = null
        if (hasStatus(this.#result.error, 400)) this.#showMistake()
        this.#drawSoon()
      },
    )
  }

  /** @param {AbortSignal} signal */
  async #prepare(signal) {
    const { filter, search } = this.#state
    if (search) this.#discover(parseAnswer(await getText('/v1/objects', { filter, limit: SAMPLE_OBJECTS }, signal)).rows)
    this.#searched = this.#toSearch()
    return { ...queryOf(this.#state, this.#searched), after: this.#positions.at(-1) }
  }

  #showMistake() {
    const [{ error }, { where }] = [this.#result, this.#state]
    this.#fold.ariaExpanded = 'true'
    const [place] = /(?<=where: column )\d+/.exec(error?.message ?? '') ?? []
    if (!error || !where || !place) return showError(this.#criteria, error)
    // Beside filters, the condition of the user is in parentheses.
    const column = Math.min(Number(place) - Number(selectionOf(this.#state, this.#searched).where !== where), where.length + 1)
    showError(this.#criteria, new Problem({ ...error.body, line: 1, column, detail: error.message.replace(place, `${column}`) }))
  }

  #togglePause() {
    if (this.#isPaused) return this.#follow()
    this.#isPaused = true
    this.#following.abort()
    this.#draw()
  }

  #drawSoon() {
    this.#timer ||= setTimeout(() => this.#draw(), DRAW_MS)
  }

  /** @param {Row[]} rows */
  #discover(rows) {
    for (const { cells } of rows) {
      for (const [path, json] of cells) {
        if (this.#found.size < COLUMNS_MAX && path[0] === '$') this.#found.add(path)
        if (json[0] === '"' && this.#found.has(path)) this.#texts.add(path)
      }
    }
  }

  /** Returns the columns to show, and all that can be chosen. */
  #columns() {
    const [state, found] = [this.#state, this.#found]
    const [chosen, functions] = [pathsIn(state.columns ?? ''), functionsOf(state)]
    const used = [...filteredColumns(state), ...keysOf(state).map(({ by }) => by)]
      .filter((path) => path[0] === '$')
      .flatMap(pathsIn)
    this.#discover(this.#result.rows)
    if (this.#result.currentAt) for (const path of [...chosen, ...used]) found.add(path)
    if (found.size !== this.#ordered.length) this.#ordered = this.#arrange(grouped(alertsLast(found)))
    const shown = new Set([...(chosen.length ? chosen : alertsLast(found).slice(0, COLUMNS_SHOWN)), ...used, ...functions])
    const all = [...new Set([...this.#ordered, ...shown])]
    return [all.filter((path) => shown.has(path)), all]
  }

  /** @type {(paths: string[]) => string[]} a phone shows only two columns, so there the fullest come first */
  #arrange(paths) {
    const sample = this.#result.rows.slice(0, SAMPLE_OBJECTS)
    const count = (/** @type {string} */ path) => sample.filter(({ cells }) => cells.has(path)).length
    return isPhone() ? paths.toSorted((a, b) => count(b) - count(a)) : paths
  }

  #toSearch() {
    const shown = this.#columns()[0].filter((path) => !isFunction(path))
    const textsFirst = shown.toSorted((a, b) => Number(this.#texts.has(b)) - Number(this.#texts.has(a)))
    return searchedOf(this.#state, textsFirst)
  }

  #draw() {
    clearTimeout(this.#timer)
    this.#timer = 0
    if (!this.#state.filter || this.signal.aborted) return
    const { rows, count, mismatched, doubts, after, currentAt, state, error } = this.#result
    const [page, searched, isBusy] = [this.#positions.length, this.#searched, hasStatus(error, 429)]
    const [shown, all] = this.#columns()
    const isOld = state !== 'live' && !this.#isPaused
    this.#grid.show(rows, shown, this.#state)
    this.#grid.element.classList.toggle('stale', isOld)
    this.#clear.hidden = !filteredColumns(this.#state).length
    this.#grid.element.hidden = !currentAt && state === 'ended' && !this.#grid.isEditing && this.#clear.hidden
    render(this.#status, this.#badge())
    render(
      this.#count,
      currentAt > 0 && [rows.length < count && `${page ? '' : 'The first '}${number(rows.length)} of `, counted(count, 'object')],
      shown.length < all.length && ` · ${shown.length} of ${all.length}${this.#found.size < COLUMNS_MAX ? '' : '+'} columns`,
    )
    render(this.#actions, this.#buttons(shown, all))
    const since = currentAt ? `The rows are stale: they are those of ${time(currentAt * 1000)}.` : 'There is no result yet.'
    const again = button('Try again', () => this.#follow())
    const causes = doubts.map(({ topic, cause }) => h('li', '', linkTo('topics', topic), ': ', cause))
    const doubtful = `${counted(mismatched, 'object')} cannot be judged, and may be missing here.`
    const isPartial = shown.some((path) => path[0] === '$' && !searched.includes(path))
    render(
      this.#pager,
      pager(page, Boolean(after), (page) => this.#turn(page)),
    )
    render(
      this.#notes,
      !hasStatus(error, 400, 429) && failure(error),
      isOld && state === 'stale' && note([isBusy && `${error?.message} `, since, ' The page keeps trying.']),
      state === 'ended' && currentAt > 0 && note(since, again),
      mismatched > 0 && note(doubtful, h('ul', '', causes, mismatched > causes.length && causes.length > 0 && h('li', '', '…'))),
      searched.length > 0 &&
        isPartial &&
        h(
          'p',
          'hint',
          `The search covers only ${searched.map(titleOf).join(', ')}. To search another column, hide some under Columns.`,
        ),
    )
    const nothing = empty(
      page ? 'No further object matches' : 'No object matches',
      link.me?.mode === 'enforce' && 'The table has only topics that you may read.',
    )
    render(this.#nothing, !rows.length && (state === 'live' ? nothing : state === 'loading' && !this.#isPaused && loading()))
  }

  #badge() {
    const { state, currentAt, error } = this.#result
    if (this.#isPaused) return badge('warn', currentAt ? `Paused at ${time(currentAt * 1000)}` : 'Paused')
    if (state === 'loading') return badge('plain', 'Loading…')
    if (hasStatus(error, 429)) return badge('warn', 'Node busy…')
    if (state !== 'live') return state === 'stale' ? badge('warn', 'Reconnecting…') : badge('bad', 'Stopped')
    if (link.state !== 'ready') return badge('warn', 'May be stale')
    return badge('good', this.#grid.isEditing ? 'Live; order held' : 'Live')
  }

  /** @type {(shown: string[], all: string[]) => Content} */
  #buttons(shown, all) {
    const state = this.#state
    const boxes = all.map((path) => {
      const isShown = shown.includes(path)
      const next = isShown ? shown.filter((other) => other !== path) : [...shown, path]
      /** @type {State} */
      const choice = isFunction(path)
        ? { functions: next.filter(isFunction).join('\n') }
        : { columns: next.filter((path) => !isFunction(path)).join(',') }
      // A hidden column neither filters nor sorts.
      const changes = { ...choice, [path]: '', ...orderWithout(state, path) }
      const box = h('input', { type: 'checkbox', checked: isShown, onchange: () => this.#change(changes) })
      return h('label', 'check', box, titleOf(path))
    })
    const reset = button('Reset', () => this.#change({ columns: '' }), { class: 'quiet' })
    return [
      menu(
        'Columns',
        boxes,
        button('Add a function…', () => this.#addFunction(), { class: 'quiet' }),
        reset,
      ),
      button(this.#isPaused ? 'Resume' : 'Pause', () => this.#togglePause(), { class: this.#isPaused && 'primary' }),
      hasRight('admin') && button('Alert on this', () => alertOn(selectionOf(state, this.#searched, true))),
      button('Undo…', showUndoable),
      this.#export,
    ]
  }

  #addFunction() {
    const input = field('Function', 'select', '', { class: 'mono', required: true, hint: `Such as ${FUNCTIONS}.` })
    ask(
      'Add a function as a column',
      input,
      submit('Add'),
      async (values) => {
        const text = values.select.trim()
        if (!isFunction(text)) throw new Problem({ field: 'select', detail: `“${text}” is not a function.` })
        // The node explains a mistake.
        await get('/v1/objects', { filter: this.#state.filter, select: [text], limit: 1 }, this.signal)
        this.#change({ functions: [...new Set([...functionsOf(this.#state), text])].join('\n') })
      },
      { keepsDraft: false },
    )
  }
}

/** @type {(text: Content, action?: Content) => HTMLElement} */
const note = (text, action) => h('div', { class: 'note warn', role: 'status' }, h('span', '', text), action)
