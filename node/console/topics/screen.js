// Topics: the live tree beside the selected record.

import { get, hasStatus, poll } from '../net/api.js'
import { link, on } from '../net/link.js'
import { h, render } from '../ui/dom.js'
import { href } from '../ui/format.js'
import { code } from '../ui/message.js'
import { button, empty, failure, loading, notify, notifyFailure, onKey, WRITES } from '../ui/widgets.js'
import { Grid } from './grid.js'
import { Feed } from './live.js'
import { commands, LATER, Panel } from './panel.js'
import { Tree } from './tree.js'

export { LATER }

const VALUES_MS = 500
const BRANCHES_MS = 5000
/** Time without scrolling or typing after which rows are read, ms. */
const SETTLE_MS = 150

/** Its branches stay open while the user is on other screens. */
let tree = new Tree()
on('account', () => (tree = new Tree()))
on('written', () => (tree.writtenAt = performance.now()))

/** Requests the first rows, so that the node reads them while the page is being built. The screen reports errors. */
export const prefetch = () => void tree.root.open().catch(() => {})

/** @type {OpenScreen} */
export function open(root, route, signal) {
  const screen = new TopicsScreen(root, signal)
  screen.navigate(route)
  return (route) => screen.navigate(route)
}

/** @type {(action: () => Promise<unknown>) => () => void} */
function whenSettled(action) {
  let timer = 0
  return () => {
    clearTimeout(timer)
    timer = setTimeout(() => action().catch(notifyFailure), SETTLE_MS)
  }
}

class TopicsScreen {
  /** @type {Grid} */
  #grid = new Grid(
    tree,
    whenSettled(() => this.#readVisibleRows().catch((error) => this.#report('rows', error))),
  )
  #panel = new Panel()
  #feed = new Feed()
  #state = h('div', 'state', loading())
  /** @type {{ rows?: unknown, values?: unknown }} */
  #errors = {}
  #isPaused = false

  /**
   * @param {HTMLElement} root
   * @param {AbortSignal} signal
   */
  constructor(root, signal) {
    this.root = root
    this.signal = signal
    const hasFocus = document.activeElement === root
    root.className = 'topics'
    root.removeAttribute('tabindex')
    root.append(h('div', 'tree', this.#toolbar(), this.#state, this.#grid.element), this.#panel.element)
    if (hasFocus) this.#grid.element.focus()
    this.#grid.update()
    poll(
      signal,
      BRANCHES_MS,
      () => this.#readBranches(),
      (error) => this.#report('rows', error),
    )
    poll(
      signal,
      VALUES_MS,
      () => this.#readValues(),
      (error) => this.#report('values', error),
    )
  }

  /** @param {Route} route */
  async navigate({ path: topic }) {
    const [grid, panel] = [this.#grid, this.#panel]
    const hadFocus = this.root.contains(document.activeElement)
    this.root.classList.toggle('has-selection', Boolean(topic))
    if (hadFocus) (grid.element.checkVisibility({ visibilityProperty: true }) ? grid : panel).element.focus()
    grid.selected = topic
    grid.draw()
    panel.select(topic)
    if (!topic) return
    // The panel shows why a topic cannot be read.
    const entry = await tree.reveal(topic).catch(() => undefined)
    if (panel.topic !== topic) return
    panel.entry = entry
    panel.draw()
    grid.goTo(entry)
  }

  #toolbar() {
    const pause = button('Pause', () => {
      this.#isPaused = !this.#isPaused
      render(pause, this.#isPaused ? 'Resume' : 'Pause')
      pause.classList.toggle('primary', this.#isPaused)
    })
    const create = button('New topic', async () => (await LATER.edit()).create(this.#panel.topic), WRITES)
    const undo = button('Undo…', async () => (await LATER.undo()).showUndoable())
    onKey('p', () => pause.click(), this.signal)
    onKey('e', () => this.#edit().catch(notifyFailure), this.signal)
    onKey('Delete', () => this.#remove().catch(notifyFailure), this.signal)
    return h('div', 'toolbar', h('h1', '', 'Topics'), this.#jumpField(), this.#grid.columnMenu(), pause, create, undo)
  }

  /** The entry that a key acts on: the active row while the tree has the focus, otherwise the selected topic. */
  #target() {
    const row = this.#grid.activeRow
    const entry = document.activeElement === this.#grid.element ? row?.kind === 'topic' && row.entry : this.#panel.entry
    if (!entry) notify('plain', 'Select a topic or branch first.')
    return entry || undefined
  }

  async #edit() {
    const entry = this.#target()
    if (entry) await (await LATER.edit()).edit(entry.topic)
  }

  async #remove() {
    const entry = this.#target()
    if (!entry) return
    const { removeFilter, removeTopics } = await LATER.remove()
    await (entry.isBranch ? removeFilter(`${entry.topic}/#`) : removeTopics([entry.topic]))
  }

  /** Typing in the tree continues in this field, and moves among the siblings of the active row. */
  #jumpField() {
    const grid = this.#grid
    const input = h('input', {
      'aria-label': 'Jump to a name or topic',
      placeholder: 'Jump to a name or topic',
      spellcheck: 'false',
      autocapitalize: 'off',
    })
    /** @param {string} name */
    async function jump(name) {
      const row = grid.activeRow
      const branch = row?.kind === 'topic' ? row.entry.parent : row?.entry
      if (branch && name && !name.includes('/')) grid.goTo(await branch.seek(name))
    }
    input.oninput = whenSettled(() => jump(input.value))
    input.onkeydown = (event) => {
      if (!['Enter', 'Escape', 'ArrowDown'].includes(event.key)) return
      event.preventDefault()
      if (event.key === 'Enter' && input.value.includes('/')) location.assign(href('topics', input.value))
      else if (event.key !== 'Escape') jump(input.value).catch(notifyFailure)
      input.value = ''
      grid.element.focus()
    }
    grid.element.addEventListener('keydown', (event) => {
      if (!/^.$/u.test(event.key) || event.ctrlKey || event.metaKey || event.defaultPrevented) return
      // A space only moves the focus, for names that begin with a shortcut.
      if (event.key === ' ') event.preventDefault()
      input.value = ''
      input.focus()
    })
    return input
  }

  async #readBranches() {
    if (this.#isPaused) return
    const [grid, panel] = [this.#grid, this.#panel]
    const isFirst = !tree.root.window?.children.length
    await tree.root.open()
    grid.update()
    if (isFirst) this.#report('rows')
    await this.#readVisibleRows()
    if (isFirst && !panel.topic) await tree.unfold(grid.capacity, () => grid.update())
    if (!hasStatus(panel.error, 400, 401, 403) && (!panel.record || panel.topic.startsWith('$'))) await panel.read()
  }

  async #readVisibleRows() {
    if (this.#isPaused || this.signal.aborted) return
    const grid = this.#grid
    const visible = grid.visibleRows()
    // A branch grows by scrolling only if that hides nothing beneath it.
    const last = grid.rows.findLast(({ entry }) => entry.topic !== '$SYS')
    if (last?.kind === 'more' && visible.includes(last)) await last.entry.loadMore()
    await tree.refresh(visible)
    grid.update()
    this.#panel.entry = tree.find(this.#panel.topic, this.#panel.entry)
  }

  async #readValues() {
    if (this.#isPaused) return
    const [grid, panel] = [this.#grid, this.#panel]
    const entries = new Map(grid.visibleRows().flatMap(({ entry }) => (entry.record ? [[entry.topic, entry]] : [])))
    const changes = await this.#feed.changes([...entries.keys(), ...(panel.record ? [panel.topic] : [])], this.signal)
    if (this.#isPaused) {
      // The changes are read again after the pause.
      this.#feed = new Feed()
      return
    }
    for (const change of changes) {
      const entry = entries.get(change.topic)
      entry?.setRecord(change.deleted ? null : change)
      if (entry) entry.fedAt = performance.now()
      if (change.deleted) grid.moved()
    }
    grid.draw()
    await panel.follow(changes.findLast(({ topic }) => topic === panel.topic))
  }

  /** @type {(source: 'rows' | 'values', error?: unknown) => void} */
  #report(source, error) {
    this.#errors[source] = error
    if (source === 'rows' && !error && tree.root.window && !this.#grid.rows.length) findUnkept()
    const problem = failure(this.#errors.rows ?? this.#errors.values)
    render(this.#state, problem ?? (tree.root.window ? !this.#grid.rows.length && firstSteps() : loading()))
  }
}

/** @type {string[]} The subtrees in which messages arrive without being stored. The next report shows them. */
let unkept = []

function findUnkept() {
  get('/v1/unkept', {}).then(
    ({ filters }) => (unkept = filters),
    () => (unkept = []),
  )
}

function firstSteps() {
  const { curl, mqtt } = commands()
  if (unkept.length) {
    const offer = h('a', { href: href('keep') }, 'Set a keep rule')
    return empty(
      'Messages arrive, but none is stored',
      ['Those of ', h('span', 'mono', unkept.join(', ')), ' have no retain flag.'],
      [offer, ' to store them.'],
    )
  }
  return empty(
    link.me?.mode === 'enforce' ? 'No topics that you may read' : 'No topics yet',
    'Paste one of these lines into a terminal. The topic appears here within seconds.',
    code(`mosquitto_pub ${mqtt} -q 1 -r -t home/kitchen -m 21.5`),
    code(`${curl} -X PUT ${link.base}v1/topics/home/hall -d 19.0`),
    [
      'Only retained messages are stored. If your devices publish without retain, open ',
      h('a', { href: href('watch') }, 'Watch'),
      '.',
    ],
  )
}
