// The layout of the screens that list things: heading, tabs, tables, and sections that keep themselves current.

import { hasStatus, poll } from '../net/api.js'
import { h, render } from './dom.js'
import { field, form, submit } from './form.js'
import { ABSENT, href } from './format.js'
import { button, failure, loading, tab } from './widgets.js'

const POLL_MS = 2000
export const PAGE_ROWS = 200

/** @type {(title: Content, purpose: Content, ...actions: Content[]) => HTMLElement} */
export const heading = (title, purpose, ...actions) =>
  h('div', 'heading', h('div', '', h('h1', '', title), h('p', 'muted', purpose)), h('div', 'row', actions))

/** @type {(title: string, ...content: Content[]) => HTMLElement} */
export const section = (title, ...content) => h('section', 'stack', h('h2', '', title), content)

/** @type {(screen: string, name: string) => HTMLElement} */
export const linkTo = (screen, name) => h('a', { href: href(screen, name) }, name)

/** @type {(tenant?: string | null) => Content} */
export const tenantOf = (tenant) => tenant && h('div', 'hint', `of ${tenant}`)

/** @type {(client_id: string, tenant?: string | null) => HTMLElement} */
export const sessionLink = (client_id, tenant) =>
  h('a', { href: href('sessions', client_id, { tenant: tenant ?? '' }) }, client_id)

/** @type {(figures: [name: string, value: Content, remark?: Content][]) => HTMLElement} */
export const tiles = (figures) =>
  h(
    'dl',
    'tiles',
    figures.map(([name, value, remark]) => h('div', 'card', h('dt', '', name), h('dd', '', h('b', '', value), remark))),
  )

/**
 * The tabs of a screen, and the content of the one that `path` names in lower case. `needs` has the right of each tab that
 * not all users of the screen may use.
 *
 * @type {(screen: string, path: string, parts: Record<string, () => Content>, needs?: Record<string, string>) => HTMLElement}
 */
export function tabs(screen, path, parts, needs = {}) {
  const titles = Object.keys(parts)
  const current = titles.find((title) => title.toLowerCase() === path) ?? titles[0]
  const links = titles.map((title) => tab(title, href(screen, title.toLowerCase()), title === current, needs[title]))
  return h('div', 'stack', h('nav', { class: 'tabs', 'aria-label': 'Sections' }, links), parts[current]())
}

/** @type {(text: Content, ...actions: Content[]) => HTMLElement} */
export const intro = (text, ...actions) => h('div', 'heading', h('p', 'muted', text), h('div', 'row', actions))

/**
 * A form for the parameter `contains` of a screen.
 *
 * @type {(screen: string, label: string, value?: string) => HTMLElement}
 */
export const finder = (screen, label, value) =>
  form('inline', field(label, 'contains', value), submit('Find', { class: null }), (values) =>
    location.assign(href(screen, '', values)),
  )

/**
 * @template T
 * @param {T[]} items
 * @param {[title: string, cell: (item: T) => Content, kind?: string][]} columns `kind` has the classes of the cells: `number`,
 *   `mono`, `clip` for one line, `controls` for a column without a visible title
 * @param {Content} [ifEmpty]
 */
export function table(items, columns, ifEmpty) {
  if (!items.length) return ifEmpty && h('div', 'card', ifEmpty)
  const titles = columns.map(([title, , kind]) => h('th', { scope: 'col', class: kind }, h('span', '', title)))
  const rows = items.map((item) =>
    h(
      'tr',
      '',
      columns.map(([title, cell, kind]) => h('td', { class: kind, 'data-title': title }, cell(item) ?? ABSENT)),
    ),
  )
  return h('div', 'table', h('table', '', h('thead', '', h('tr', '', titles)), h('tbody', '', rows)))
}

/**
 * A section that shows the result of `load`, and loads it again every few seconds. After a failure the last result stays,
 * beneath the explanation, unless the thing is gone or forbidden.
 *
 * @type {(signal: AbortSignal, load: () => Promise<Content>, pause_ms?: number) => HTMLElement}
 */
export function live(signal, load, pause_ms = POLL_MS) {
  const [problem, content] = [h('div', 'contents'), h('div', 'contents', loading())]
  poll(
    signal,
    pause_ms,
    async () => render(content, await load()),
    (error) => {
      render(problem, failure(error))
      if (content.querySelector('.loading') || hasStatus(error, 401, 403, 404)) render(content)
    },
  )
  return h('div', 'stack', problem, content)
}

/**
 * A section that shows `content` once it is loaded, or the failure.
 *
 * @param {Promise<Content>} content
 */
export function loaded(content) {
  const element = h('div', 'stack', loading())
  content.catch(failure).then((result) => element.replaceChildren(h('div', 'contents', result)))
  return element
}

/**
 * A list that is loaded once, and grows by a page on request.
 *
 * @template T
 * @param {(cursor: string | undefined) => Promise<{ items: T[], next?: string | null }>} load
 * @param {(items: T[]) => Content} show
 */
export function morePages(load, show) {
  const element = h('div', 'stack')
  /** @type {(former: T[], cursor?: string) => Promise<HTMLElement>} */
  async function extend(former, cursor) {
    const { items, next } = await load(cursor)
    if (next && !items.length) return extend(former, next)
    const all = [...former, ...items]
    const more = next && button('Show more', () => extend(all, next))
    render(element, show(all), more && h('div', 'row', more))
    return element
  }
  return loaded(extend([]))
}

/** @type {(index: number, hasNext: boolean, turn: (index: number) => void) => Content} */
export const pager = (index, hasNext, turn) =>
  (index > 0 || hasNext) &&
  h(
    'div',
    'row',
    button('Previous', () => turn(index - 1), { disabled: index === 0 }),
    `Page ${index + 1}`,
    button('Next', () => turn(index + 1), { disabled: !hasNext }),
  )

/**
 * As `live`, for one page of a list at a time. The list begins again when its cursor has expired.
 *
 * @template {{ next?: string | null }} Page
 * @param {AbortSignal} signal
 * @param {(cursor: string | undefined) => Promise<Page>} load
 * @param {(page: Page) => Content} show
 */
export function livePages(signal, load, show) {
  const element = h('div', { tabindex: -1 })
  /** @type {(string | undefined)[]} */
  const cursors = []

  /** @param {number} index */
  function open(index) {
    const turned = new AbortController()
    /** @param {number} to */
    function turn(to) {
      turned.abort()
      open(to)
      element.focus()
    }
    const content = live(AbortSignal.any([signal, turned.signal]), async () => {
      const page = await load(cursors[index]).catch((error) => {
        if (index > 0 && hasStatus(error, 410)) turn(0)
        throw error
      })
      if (!turned.signal.aborted) cursors[index + 1] = page.next ?? undefined
      return [show(page), pager(index, Boolean(page.next), turn)]
    })
    element.replaceChildren(content)
  }
  open(0)
  return element
}
