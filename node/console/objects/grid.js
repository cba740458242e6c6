// Objects as an ARIA grid. Only the visible rows are elements.

import { Marks } from '../alerts/marks.js'
import { hasRight } from '../net/link.js'
import { h, render } from '../ui/dom.js'
import { dateTime, href } from '../ui/format.js'
import { notifyFailure } from '../ui/widgets.js'
import { cellAt, isFunction, namesOf, titleOf, TOPIC } from './columns.js'
import { cellEditor } from './edit.js'
import { isNumber, plain } from './json.js'
import { openSession } from './links.js'
import { keysOf, nextOrder } from './question.js'

/** @import { Row } from './columns.js' */
/** @import { State } from './question.js' */

/** As `--row` in the style sheet, px. */
const ROW_HEIGHT = 28
/** Rows that are drawn above and below the visible ones. */
const MARGIN_ROWS = 6
const MARK_MS = 800
/** Characters. */
const [WIDTH_MIN, WIDTH_MAX, SHOWN_MAX] = [7, 36, 256]
const [HISTORY, SESSION] = ['History', 'Session']

/** @type {(path: string) => boolean} */
const isData = (path) => path[0] === '$'

/** @type {(json: string) => string} a string keeps its quotes if it would look like another type, or like nothing */
const shown = (json) => (/^"(-?\d[\d.e+-]*|true|false|null|\s*)"$/.test(json) ? json : plain(json)).slice(0, SHOWN_MAX)

export class Grid {
  #head = h('div', { role: 'row', 'aria-rowindex': 1 })
  #body = h('div', { role: 'rowgroup' })
  #grid = h('div', { role: 'grid', 'aria-label': 'Matching objects', tabindex: 0 }, this.#head, this.#body)
  element = h('div', 'objects', this.#grid)
  /** @type {Row[]} */
  #latest = []
  /** @type {Row[]} those of `#latest`, but they keep their places while a cell is edited */
  #rows = []
  /** @type {string[]} */
  #columns = []
  /** @type {State} */
  #state = {}
  /** @type {Map<string, HTMLElement>} kept, so that a filter keeps its input when columns appear */
  #titles = new Map()
  /** @type {Map<string, number>} characters. They only grow, so that columns do not move with each change. */
  #widths = new Map()
  /** The cell that the keys act on. Once the user has chosen it, it follows its `topic`. */
  #active = { index: 0, path: TOPIC, topic: '' }
  /** @type {ReturnType<typeof cellEditor> | undefined} */
  #editor
  #unmark = 0
  #alerts = new Marks(() => this.element.isConnected && this.#draw())

  /**
   * @param {(changes: State) => void} change changes the address
   * @param {() => void} toggled called when an edit has begun or ended
   */
  constructor(change, toggled) {
    this.change = change
    this.toggled = toggled
    this.#grid.onkeydown = (event) => this.#press(event)
    this.element.onscroll = () => this.#draw()
    new ResizeObserver(() => this.#draw()).observe(this.element)
  }

  get isEditing() {
    return Boolean(this.#editor)
  }

  get hasInput() {
    return this.#editor?.isChanged() ?? false
  }

  /** @type {(rows: Row[], paths: string[], state: State) => void} */
  show(rows, paths, state) {
    const former = this.#state
    const isNew = state !== former
    if (state.filter !== former.filter) [this.#titles, this.#widths, this.#alerts.known] = [new Map(), new Map(), new Map()]
    if (isNew && !this.hasInput) this.#closeEditor()
    if (isNew && !this.#editor) [this.element.scrollTop, this.#active.index, this.#active.topic] = [0, 0, '']
    this.#state = state
    this.#latest = rows
    const current = this.#editor && new Map(rows.map((row) => [row.topic, row]))
    this.#rows = current ? this.#rows.map((row) => current.get(row.topic) ?? row) : rows
    if (!current) this.#columns = [TOPIC, ...paths, HISTORY, ...(hasRight('operate') ? [SESSION] : [])]
    const { index, path, topic } = this.#active
    const found = this.#rows.findIndex((row) => row.topic === topic)
    this.#active.index = found < 0 ? Math.max(0, Math.min(index, this.#rows.length - 1)) : found
    if (!this.#columns.includes(path)) this.#active.path = TOPIC
    this.#drawTitles(former)
    this.#draw()
  }

  /** @param {State} former */
  #drawTitles(former) {
    const keys = keysOf(this.#state)
    const titles = this.#columns.map((path) => this.#titles.get(path) ?? this.#titleOf(path))
    for (const title of [...this.#head.children]) if (!titles.some((each) => each === title)) title.remove()
    for (const [index, title] of titles.entries()) {
      const [path, input] = [this.#columns[index], title.querySelector('input')]
      if (input && (this.#state[path] !== former[path] || !title.isConnected)) input.value = this.#state[path] ?? ''
      const rank = keys.findIndex(({ by }) => by === path)
      const isDescending = keys[rank]?.order === 'desc'
      title.ariaSort = rank ? null : isDescending ? 'descending' : 'ascending'
      const mark = rank < 0 ? '' : ` ${isDescending ? '↓' : '↑'}${keys.length > 1 ? rank + 1 : ''}`
      title.querySelector('button span')?.setAttribute('data-order', mark)
      if (this.#head.children[index] !== title) this.#head.insertBefore(title, this.#head.children[index] ?? null)
    }
  }

  /** @param {string} path */
  #titleOf(path) {
    const [title, names] = [titleOf(path), isData(path) ? namesOf(path) : []]
    const [parents, name] = [names.slice(0, -1).join('.'), names.at(-1) ?? title]
    const label = ['Sort by', parents, name].filter(Boolean).join(' ')
    const sort = { class: 'link', 'aria-label': label, onclick: () => this.change(nextOrder(this.#state, path)) }
    /** @type {HTMLInputElement} */
    const input = h('input', {
      'aria-label': `Filter ${title}`,
      'aria-describedby': 'filter-help',
      placeholder: 'Filter',
      spellcheck: 'false',
      autocapitalize: 'off',
      onchange: () => this.change({ [path]: input.value }),
    })
    const controls = [h('button', sort, h('small', '', parents), ' ', h('span', '', name)), input]
    const attributes = { role: 'columnheader', 'aria-label': title, title }
    const element = h('div', attributes, path === HISTORY || path === SESSION ? h('span', 'unseen', path) : controls)
    this.#titles.set(path, element)
    this.#widen(path, Math.max(parents.length, name.length + 4))
    return element
  }

  /** @type {(path: string, length: number) => void} */
  #widen(path, length) {
    this.#widths.set(path, Math.min(Math.max(this.#widths.get(path) ?? WIDTH_MIN, length), WIDTH_MAX))
  }

  #draw() {
    const top = Math.min(Math.floor(this.element.scrollTop / ROW_HEIGHT), this.#rows.length)
    const first = Math.max(0, top - MARGIN_ROWS)
    // The head's height is of no use here: new titles wrap until `--columns` is set.
    const drawn = this.#rows.slice(first, top + Math.ceil(this.element.clientHeight / ROW_HEIGHT) + MARGIN_ROWS)
    const rows = drawn.map((row, offset) => {
      const cells = this.#columns.map((path) => this.#cellOf(row, first + offset, path))
      return h('div', { role: 'row', 'aria-rowindex': first + offset + 2 }, cells)
    })
    render(this.#body, rows)
    this.#body.style.cssText = `height: ${this.#rows.length * ROW_HEIGHT}px; padding-top: ${first * ROW_HEIGHT}px`
    const widths = this.#columns.map((path) => {
      const width = `${this.#widths.get(path)}ch + 18px`
      return `minmax(${path === TOPIC ? `min(${width}, 36vw)` : `calc(${width})`}, calc(${width} + 6ch))`
    })
    this.#grid.style.setProperty('--columns', widths.join(' '))
    // The first column covers those that are scrolled beneath it.
    this.element.style.scrollPaddingLeft = `${this.#head.firstElementChild?.clientWidth}px`
    this.#grid.ariaRowCount = String(this.#rows.length + 1)
    const active = this.#activeCell
    if (active) this.#grid.setAttribute('aria-activedescendant', active.id)
    else this.#grid.removeAttribute('aria-activedescendant')
    clearTimeout(this.#unmark)
    if (this.#body.querySelector('[data-changed]')) this.#unmark = setTimeout(() => this.#draw(), MARK_MS)
  }

  get #activeCell() {
    return this.#body.querySelector(/** @type {'div'} */ ('.active'))
  }

  /** @type {(row: Row, index: number, path: string) => HTMLElement} */
  #cellOf(row, index, path) {
    const { topic, cells, former } = row
    const json = cellAt(row, path)
    const isActive = index === this.#active.index && path === this.#active.path
    const text =
      path === TOPIC ? topic : json === undefined ? '' : path.startsWith('time(') ? dateTime(Number(json)) : shown(json)
    const mark = path === TOPIC && this.#alerts.of(row)
    this.#widen(path, text.length + (mark ? 3 : 0))
    const attributes = {
      // A screen reader announces the active cell when its identifier changes.
      id: isActive && `cell-${index}-${this.#columns.indexOf(path)}`,
      role: path === TOPIC ? 'rowheader' : 'gridcell',
      class: [isActive && 'active', json && json[0] !== '"' && 'literal', json && isNumber(json) && 'number']
        .filter(Boolean)
        .join(' '),
      title: (path === TOPIC || text.length > WIDTH_MAX) && text,
      'data-changed': former && performance.now() - former.at < MARK_MS && former.cells.get(path) !== cells.get(path),
      onclick: () => this.#click(row, index, path),
    }
    return h('div', attributes, isData(path) || isFunction(path) ? text : [this.#linkOf(row, path), mark])
  }

  /** @type {(row: Row, path: string) => HTMLElement} */
  #linkOf(row, path) {
    const { topic } = row
    if (path === SESSION)
      return h('button', { class: 'link', tabindex: -1, onclick: () => openSession(row).catch(notifyFailure) }, path)
    if (path === HISTORY) return h('a', { href: href('history', topic, { show: 'changes' }), tabindex: -1 }, path)
    // All rows have the levels before the first wildcard in common.
    const common = /^[^+]*\/(?=\+)/.exec(this.#state.filter)?.[0] ?? ''
    const cut = topic.startsWith(common) ? common.length : 0
    return h('a', { href: href('topics', topic), tabindex: -1 }, h('span', 'common', topic.slice(0, cut)), topic.slice(cut))
  }

  /** @type {(row: Row, index: number, path: string) => void} */
  #click({ topic }, index, path) {
    if (this.hasInput) return this.#editor?.element.querySelector('input')?.focus()
    const isAgain = topic === this.#active.topic && path === this.#active.path
    this.#active = { index, path, topic }
    this.#closeEditor()
    this.#draw()
    if (isAgain && isData(path)) this.#edit()
  }

  /** @param {KeyboardEvent} event */
  #press(event) {
    const { key, ctrlKey, altKey, metaKey } = event
    if (event.target !== this.#grid || altKey || metaKey || !this.#rows.length || this.#editor) return
    const page = Math.ceil((this.element.clientHeight - this.#head.offsetHeight) / ROW_HEIGHT) - 1
    const end = { Home: -Infinity, End: Infinity }[key]
    const down = { ArrowDown: 1, ArrowUp: -1, PageDown: page, PageUp: -page }[key] ?? (ctrlKey ? end : 0)
    const right = { ArrowRight: 1, ArrowLeft: -1 }[key] ?? (ctrlKey ? 0 : end)
    const opens = key === 'Enter' || key === 'F2'
    if (!down && !right && !opens) return
    event.preventDefault()
    this.#move(down ?? 0, right ?? 0)
    if (opens && isData(this.#active.path)) this.#edit()
    else if (key === 'Enter') this.#activeCell?.querySelector(/** @type {'a'} */ ('a, button'))?.click()
  }

  /** @type {(down: number, right: number) => void} */
  #move(down, right) {
    /** @type {(index: number, all: unknown[]) => number} */
    const within = (index, all) => Math.max(0, Math.min(index, all.length - 1))
    const index = within(this.#active.index + down, this.#rows)
    const path = this.#columns[within(this.#columns.indexOf(this.#active.path) + right, this.#columns)]
    this.#active = { index, path, topic: this.#rows[index].topic }
    const { element } = this
    const lowest = (index + 1) * ROW_HEIGHT + this.#head.offsetHeight - element.clientHeight
    element.scrollTop = Math.min(index * ROW_HEIGHT, Math.max(element.scrollTop, lowest))
    this.#draw()
    this.#activeCell?.scrollIntoView({ block: 'nearest', inline: 'nearest' })
  }

  #edit() {
    const [{ index, path }, cell] = [this.#active, this.#activeCell]
    if (!cell) return
    const model = this.#latest.find((row) => cellAt(row, path))
    const editor = cellEditor(this.#rows[index], path, model, () => {
      // A save may end after its form was cancelled.
      if (this.#editor !== editor) return
      this.#grid.focus({ preventScroll: true })
      this.#closeEditor()
    })
    this.#editor = editor
    const { element } = editor
    this.element.append(element)
    const left = Math.min(cell.offsetLeft, this.element.scrollLeft + this.element.clientWidth - element.offsetWidth)
    element.style.cssText = `top: ${cell.offsetTop}px; left: ${Math.max(left, this.element.scrollLeft)}px`
    element.querySelector('input')?.focus({ preventScroll: true })
    element.querySelector('input')?.select()
    element.scrollIntoView({ block: 'nearest' })
    this.toggled()
  }

  #closeEditor() {
    if (!this.#editor) return
    this.#editor.element.remove()
    this.#editor = undefined
    this.toggled()
  }
}
