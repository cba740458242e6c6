// Search: topics by filter, name and value. The node searches, and results appear while it does.

import { hasStatus } from '../net/api.js'
import { on } from '../net/link.js'
import { Copy, pagesOf } from '../net/lists.js'
import { removeTopics } from '../topics/remove.js'
import { h, render } from '../ui/dom.js'
import { field, form, showError, submit } from '../ui/form.js'
import * as format from '../ui/format.js'
import { oneLine } from '../ui/message.js'
import { heading, linkTo, PAGE_ROWS, pager, table } from '../ui/page.js'
import { button, empty, failure, loading, notify, WRITES } from '../ui/widgets.js'

const RESULTS_MAX = 10_000
const CRITERIA = [
  ['filter', 'Topic filter', 'sites/+/pump-1/#'],
  ['contains', 'Name contains', ''],
  ['value_contains', 'Value contains', ''],
  ['where', 'Condition', '$.temp > 30'],
]

/** @type {OpenScreen} */
export function open(root, { query }, signal) {
  /** @type {Search | undefined} */
  let search
  const results = h('div', 'stack')
  const fields = CRITERIA.map(([name, label, placeholder]) => field(label, name, query.get(name), { placeholder }))
  const criteria = form('inline', fields, submit('Search'), (values) => {
    history.pushState(null, '', format.href('search', '', values))
    start(values)
  })

  /** @param {Record<string, string>} values */
  function start(values) {
    search?.close()
    search = new Search(
      Object.fromEntries(CRITERIA.flatMap(([name]) => (values[name] ? [[name, values[name]]] : []))),
      results,
      () => start(values),
    )
    search.run().catch((error) => showError(criteria, error))
  }
  signal.addEventListener('abort', () => search?.close())
  on('deleted', () => start(search?.criteria ?? {}), signal)
  root.append(
    heading('Search', 'Finds the topics that meet all criteria. Letter case matters only in filter and condition.'),
    criteria,
    results,
  )
  start(Object.fromEntries(query))
}

/** The address of the live table for the topics of `filter`. */
function tableFor(filter = '#') {
  return filter.endsWith('#') ? format.href('table', filter.slice(0, -2)) : format.href('table', '', { filter })
}

class Search {
  /** @type {Api['Record'][]} */
  #found = []
  /** @type {Set<string>} */
  #picked = new Set()
  #scanned = 0
  #page = 0
  #revision = 0
  #begunAt = Date.now()
  /** @type {'running' | 'complete' | 'stopped'} */
  #state = 'running'
  #stop = new AbortController()
  #closed = new AbortController()

  /**
   * @param {Record<string, string>} criteria
   * @param {HTMLElement} element
   * @param {() => void} refresh
   */
  constructor(criteria, element, refresh) {
    this.refresh = refresh
    this.criteria = criteria
    this.element = element
  }

  close() {
    this.#closed.abort()
    this.#stop.abort()
  }

  /** Throws if the criteria are invalid. */
  async run() {
    this.#draw()
    try {
      for await (const page of pagesOf({ ...this.criteria, json: false, preview: 128 }, this.#stop.signal)) {
        if (page.isFirst) [this.#found, this.#scanned, this.#page] = [[], 0, 0]
        this.#revision = page.revision
        this.#found.push(...page.items)
        this.#scanned += page.scanned ?? 0
        if (this.#found.length >= RESULTS_MAX) this.#stop.abort()
        this.#draw()
      }
      this.#state = 'complete'
    } catch (error) {
      this.#state = 'stopped'
      if (hasStatus(error, 400)) {
        render(this.element)
        throw error
      }
      if (!this.#stop.signal.aborted) return render(this.element, failure(error))
    }
    this.#draw()
  }

  #draw() {
    if (this.#closed.signal.aborted) return
    const [found, picked, first] = [this.#found, this.#picked, this.#page * PAGE_ROWS]
    if (this.#state === 'complete' && !found.length) return render(this.element, h('div', 'card', this.#nothing()))
    const isRunning = this.#state === 'running'
    const summary = [
      { running: 'Searching… ', complete: '', stopped: 'Stopped before the end. ' }[this.#state],
      `${format.counted(found.length, 'topic')} found`,
      this.#scanned > 0 && ` among ${format.number(this.#scanned)}`,
      !isRunning && ` at ${format.time(this.#begunAt * 1000)}. This list is not updated.`,
    ]
    const actions = [
      isRunning ? button('Stop', () => this.#stop.abort()) : button('Refresh', this.refresh),
      button(picked.size ? 'Select none' : 'Select all', () =>
        this.#toggle(picked.size ? [...picked] : found.map(({ topic }) => topic)),
      ),
      button(picked.size ? `Delete ${format.number(picked.size)}…` : 'Delete…', () => this.#remove(), {
        ...WRITES,
        'data-refusal': !picked.size && 'Select topics first.',
      }),
      button('Export all', () => this.#export()),
      h('a', { class: 'button', href: tableFor(this.criteria.filter) }, 'Open as table'),
    ]
    const rows = table(found.slice(first, first + PAGE_ROWS), [
      [
        'Select',
        ({ topic }) =>
          h('input', {
            type: 'checkbox',
            'aria-label': `Select ${topic}`,
            checked: picked.has(topic),
            onchange: () => this.#toggle([topic]),
          }),
        'controls',
      ],
      ['Topic', ({ topic }) => linkTo('topics', topic), 'mono'],
      ['Value', oneLine, 'mono clip'],
      ['Age', ({ timestamp }) => format.age(timestamp), 'number'],
    ])
    const pages = pager(this.#page, found.length > first + PAGE_ROWS, (page) => {
      this.#page = page
      this.#draw()
      this.element.scrollIntoView()
    })
    render(
      this.element,
      h('div', 'heading', h('p', { role: 'status', 'aria-busy': isRunning }, summary), h('div', 'row', actions)),
      rows ?? (isRunning && loading()),
      pages,
    )
  }

  #nothing() {
    const { filter, ...texts } = this.criteria
    const searched = CRITERIA.flatMap(([name, label]) => (this.criteria[name] ? `${label} “${this.criteria[name]}”` : []))
    return empty(
      'No topic matches',
      searched.join(' · '),
      `Searched at ${format.time(this.#begunAt * 1000)}. This result is not updated.`,
      button('Refresh', this.refresh),
      filter && filter !== '#' && h('a', { href: format.href('search', '', texts) }, 'Search everywhere'),
    )
  }

  /** @param {string[]} topics */
  #toggle(topics) {
    for (const topic of topics) if (!this.#picked.delete(topic)) this.#picked.add(topic)
    this.#draw()
  }

  #remove() {
    // A topic that was found by its value may no longer match after a write.
    const { value_contains, where } = this.criteria
    removeTopics([...this.#picked], value_contains || where ? this.#revision : undefined)
  }

  /** Searches again, for whole records and without a limit. */
  async #export() {
    const copy = await Copy.of(this.criteria, this.#closed.signal, () => {})
    copy.download()
    notify('good', `Exported ${format.counted(copy.count, 'topic')}. “banyanctl import” reads the file.`)
  }
}
