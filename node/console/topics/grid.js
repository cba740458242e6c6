// The tree as an ARIA treegrid. Only the visible rows are elements.

import { columns as chosen } from '../storage.js'
import { h, render } from '../ui/dom.js'
import * as format from '../ui/format.js'
import { oneLine, sizeOf } from '../ui/message.js'
import { isPhone, menu, notifyFailure } from '../ui/widgets.js'

/** @import { Entry, Row, Tree } from './tree.js' */

/** As `--row` in the style sheet, px. */
const ROW_HEIGHT = 28
/** Rows that are drawn above and below the visible ones. */
const MARGIN_ROWS = 8
/** Longer than the interval of the feed, so that a busy topic stays marked and does not flicker; ms. */
const MARK_MS = 800

/** @type {Record<string, (entry: Entry) => Content>} */
const CELLS = {
  Value: ({ record }) => record && oneLine(record),
  Revision: ({ record }) => record?.revision || null,
  Writer: ({ record }) => record && format.writer(record),
  Type: ({ record }) => record?.content_type,
  Size: ({ record }) => record && format.bytes(sizeOf(record)),
  Age: ({ record }) => !!record?.timestamp && format.age(record.timestamp),
  Topics: ({ isBranch, count }) => isBranch && count && format.atLeast(count.topics, count.isPartial),
}
const OPTIONAL = ['Revision', 'Writer', 'Type', 'Size']

export class Grid {
  #head = h('div', { role: 'row', 'aria-rowindex': 1 })
  #body = h('div', { role: 'rowgroup' })
  element = h('div', { role: 'treegrid', 'aria-label': 'Topics', tabindex: 0 }, this.#head, this.#body)
  /** @type {Row[]} */
  rows = []
  /** The index of the row that the keys act on. */
  #active = 0
  #drawnCapacity = 0
  /** The topic that the panel shows. */
  selected = ''

  /**
   * @param {Tree} tree
   * @param {() => void} moved called when other rows have become visible
   */
  constructor(tree, moved) {
    this.tree = tree
    this.moved = moved
    this.element.onkeydown = (event) => this.#press(event)
    this.element.onscroll = () => {
      this.draw()
      moved()
    }
    new ResizeObserver(() => this.capacity !== this.#drawnCapacity && this.draw()).observe(this.element)
  }

  /** @returns {Row | undefined} */
  get activeRow() {
    return this.rows[this.#active]
  }

  get capacity() {
    return Math.ceil(this.element.clientHeight / ROW_HEIGHT)
  }

  get #top() {
    return Math.max(0, Math.floor(this.element.scrollTop / ROW_HEIGHT))
  }

  visibleRows() {
    return this.rows.slice(this.#top, this.#top + this.capacity)
  }

  columnMenu() {
    const boxes = OPTIONAL.map((title) => h('input', { type: 'checkbox', name: title, checked: chosen.value.includes(title) }))
    const element = menu(
      'Columns',
      boxes.map((box) => h('label', 'check', box, box.name)),
    )
    element.onchange = () => {
      chosen.value = boxes.flatMap((box) => (box.checked ? box.name : [])).join(' ')
      this.draw()
    }
    return element
  }

  /** @type {(row?: Row) => number} */
  #indexOf(row) {
    return this.rows.findIndex(({ entry, kind }) => entry === row?.entry && kind === row.kind)
  }

  /** Takes the rows from the tree again. The top row and the active row stay in place if they still exist. */
  update() {
    const [top, offset, active] = [this.#top, this.element.scrollTop, this.activeRow]
    const anchor = this.rows[top]
    this.rows = this.tree.rows(active?.entry)
    const [newTop, newActive] = [this.#indexOf(anchor), this.#indexOf(active)]
    this.#active = newActive >= 0 ? newActive : Math.max(0, Math.min(this.#active, this.rows.length - 1))
    this.#body.style.height = `${this.rows.length * ROW_HEIGHT}px`
    if (top > 0 && newTop >= 0 && newTop !== top) this.element.scrollTop = offset + (newTop - top) * ROW_HEIGHT
    this.draw()
  }

  /**
   * Makes the row of `entry` the active one.
   *
   * @param {Entry | undefined} entry
   */
  goTo(entry) {
    this.update()
    const index = this.#indexOf(entry && { entry, kind: 'topic' })
    if (index < 0) return
    if (index < this.#top || index >= this.#top + this.capacity) this.element.scrollTop = (index - 3) * ROW_HEIGHT
    this.#moveTo(index)
    this.moved()
  }

  /** @param {number} index */
  #moveTo(index) {
    this.#active = Math.max(0, Math.min(index, this.rows.length - 1))
    const { scrollTop, clientHeight } = this.element
    const place = this.#active * ROW_HEIGHT
    // The titles take one row.
    this.element.scrollTop = Math.min(place, Math.max(scrollTop, place + 2 * ROW_HEIGHT - clientHeight))
    this.draw()
  }

  /**
   * Opens or closes a branch, or follows a link to other children.
   *
   * @param {Row} row
   */
  async #toggle({ entry, kind }) {
    try {
      if (kind === 'more') {
        const last = entry.window?.children.at(-1)
        await entry.loadMore()
        return this.goTo(last)
      }
      if (kind === 'earlier') await entry.load('', { isNew: true })
      else if (entry.window) entry.window = undefined
      else await entry.open()
      this.update()
      this.moved()
    } catch (error) {
      notifyFailure(error)
    }
  }

  /** @param {Row} row */
  #choose(row) {
    const { entry, kind } = row
    if (kind !== 'topic') return this.#toggle(row)
    // On a narrow screen the panel covers the tree, so the first tap on a branch only opens it.
    const opens = entry.isBranch && !entry.window
    if (opens) this.#toggle(row)
    if (entry.topic && !(opens && isPhone())) location.assign(format.href('topics', entry.topic))
  }

  /** @param {KeyboardEvent} event */
  #press(event) {
    const row = this.activeRow
    if (!row || event.altKey || event.metaKey) return
    const { entry, kind } = row
    const page = this.capacity - 2
    const step = { ArrowDown: 1, ArrowUp: -1, PageDown: page, PageUp: -page, End: Infinity, Home: -Infinity }[event.key]
    const isOpen = kind === 'topic' && entry.window
    if (step) this.#moveTo(this.#active + step)
    else if (event.key === 'Enter') this.#choose(row)
    else if (event.key === 'ArrowRight' && isOpen) this.#moveTo(this.#active + 1)
    else if (event.key === 'ArrowRight' && entry.isBranch) this.#toggle(row)
    else if (event.key === 'ArrowLeft' && isOpen) this.#toggle(row)
    else if (event.key === 'ArrowLeft') this.goTo(kind === 'topic' ? entry.parent : entry)
    else return
    event.preventDefault()
  }

  draw() {
    const titles = Object.keys(CELLS).filter((title) => !OPTIONAL.includes(title) || chosen.value.includes(title))
    const first = Math.max(0, this.#top - MARGIN_ROWS)
    this.#drawnCapacity = this.capacity
    const drawn = this.rows.slice(first, this.#top + this.#drawnCapacity + MARGIN_ROWS)
    render(
      this.#head,
      ['Name', ...titles].map((title) => h('div', { role: 'columnheader', 'data-title': title }, title)),
    )
    render(
      this.#body,
      drawn.map((row, index) => this.#rowOf(row, first + index, titles)),
    )
    this.#body.style.paddingTop = `${first * ROW_HEIGHT}px`
    this.element.ariaRowCount = String(this.rows.length + 1)
    if (drawn[this.#active - first]) this.element.setAttribute('aria-activedescendant', `row-${this.#active}`)
    else this.element.removeAttribute('aria-activedescendant')
  }

  /** @type {(row: Row, index: number, titles: string[]) => HTMLElement} */
  #rowOf(row, index, titles) {
    const { entry, kind } = row
    const isTopic = kind === 'topic'
    const level = entry.level + (isTopic ? 0 : 1)
    const attributes = {
      id: `row-${index}`,
      role: 'row',
      class: index === this.#active && 'active',
      style: `--level: ${level - 1};`,
      'aria-rowindex': index + 2,
      'aria-level': level,
      'aria-expanded': isTopic && entry.isBranch ? Boolean(entry.window) : null,
      'aria-selected': isTopic && entry.topic !== '' && entry.topic === this.selected,
      'data-changed': isTopic && performance.now() - entry.changedAt < MARK_MS,
      /** @param {{ target: Element }} event */
      onclick: ({ target }) => {
        this.#active = index
        if (entry.isBranch && target.matches('.twist')) this.#toggle(row)
        else this.#choose(row)
      },
    }
    if (!isTopic) {
      const text = kind === 'more' ? 'Show more' : 'Show from the beginning'
      return h('div', attributes, h('div', { role: 'gridcell', class: 'further' }, text))
    }
    const name = [h('span', 'twist'), entry.name.slice(0, 256) || h('span', 'muted', '(empty level)')]
    const cells = titles.map((title) => h('div', { role: 'gridcell', 'data-title': title }, CELLS[title](entry)))
    return h('div', attributes, h('div', { role: 'gridcell', 'data-title': 'Name', title: entry.topic }, name), cells)
  }
}
