// The part of the tree that the page holds: for each open branch, a window of consecutive children.

import { get } from '../net/api.js'
import { hasRight } from '../net/link.js'
import { FORM } from './live.js'

const PAGE_ROWS = 200
/** Beyond this, a window loses its first rows. */
const WINDOW_ROWS_MAX = 2000
/** Beyond this, other branches are closed. */
const ROWS_MAX = 20_000
/** The time for which a count is reused, for each counted topic. It limits the load of an open page on its node; ms. */
const COUNT_REST_MS = 50

/**
 * A line of the grid: the entry itself, or a link to the children before or after its window.
 *
 * @typedef {{ entry: Entry, kind: 'topic' | 'earlier' | 'more' }} Row
 */

/**
 * Whether `a` precedes `b` in the order of a node, which is that of code points.
 *
 * @type {(a: string, b: string) => boolean}
 */
function precedes(a, b) {
  let index = 0
  while (index < a.length && a[index] === b[index]) index++
  return (a.codePointAt(index) ?? -1) < (b.codePointAt(index) ?? -1)
}

/** A topic that holds a value or has others beneath it; or the root, which has no parent. */
export class Entry {
  topic = ''
  level = 0
  /** @type {Api['Record'] | null} */
  record = null
  /** When the feed last set `record`, and when that last changed; ms since the page was opened. */
  fedAt = 0
  changedAt = -Infinity
  isBranch = false
  /** @type {{ topics: number, isPartial: boolean, at: number } | undefined} */
  count
  /** @type {{ start: string, children: Entry[], hasMore: boolean } | undefined} absent while it is closed */
  window
  /** Requests for its children run one after another. */
  #loaded = Promise.resolve()
  /** @type {Promise<void> | undefined} */
  #opening

  /**
   * @param {Entry} [parent]
   * @param {string} [name]
   */
  constructor(parent, name = '') {
    this.parent = parent
    this.name = name
    this.topic = parent?.parent ? `${parent.topic}/${name}` : name
    this.level = parent ? parent.level + 1 : 0
  }

  /** @param {Api['Record'] | null} record */
  setRecord(record) {
    if (this.record && record && (record.revision !== this.record.revision || record.payload !== this.record.payload)) {
      this.changedAt = performance.now()
    }
    this.record = record
  }

  /** @type {(other: Entry) => boolean} */
  contains(other) {
    return other === this || (other.parent !== undefined && this.contains(other.parent))
  }

  /**
   * Reads children from the name `start` on, and replaces that range of the window; with `isNew`, the whole window.
   *
   * @param {string} start
   * @param {{ limit?: number, counts?: boolean, isNew?: boolean }} [options]
   */
  load(start, { limit = PAGE_ROWS, counts = false, isNew = false } = {}) {
    const { window } = this
    const loaded = this.#loaded.then(async () => {
      const askedAt = performance.now()
      const query = { topic: this.parent && this.topic, start, limit, beneath_max: counts ? undefined : 1, snapshot: false }
      const page = await get('/v1/children', { ...query, ...FORM })
      // A search for a name after the last one keeps the window.
      if (isNew && (page.items.length || !start)) this.window = { start, children: [], hasMore: false }
      else if (isNew || this.window !== window) return
      const known = new Map(window?.children.map((child) => [child.name, child]))
      const children = page.items.map((item) =>
        (known.get(item.name) ?? new Entry(this, item.name)).#update(item, askedAt, counts),
      )
      this.#splice(start, children, page.more ?? false)
    })
    this.#loaded = loaded.catch(() => {})
    return loaded
  }

  /** @type {(item: Api['Child'], askedAt: number, isCounted: boolean) => Entry} */
  #update({ record, beneath, beneath_is_partial: isPartial }, askedAt, isCounted) {
    if (this.fedAt < askedAt) this.setRecord(record)
    this.isBranch = beneath > 0
    if (!this.isBranch) this.window = undefined
    if (isCounted || !isPartial) this.count = { topics: beneath, isPartial, at: askedAt }
    else if (this.count && this.count.topics <= beneath) this.count = undefined
    return this
  }

  /** @type {(start: string, children: Entry[], hasMore: boolean) => void} */
  #splice(start, children, hasMore) {
    const { window } = this
    if (!window) return
    const last = children.at(-1)?.name ?? start
    const before = window.children.filter(({ name }) => precedes(name, start))
    const after = hasMore ? window.children.filter(({ name }) => precedes(last, name)) : []
    if (!after.length) window.hasMore = hasMore
    window.children = [...before, ...children, ...after]
    if (window.children.length <= WINDOW_ROWS_MAX) return
    if (before.length > after.length) {
      window.children = window.children.slice(-WINDOW_ROWS_MAX)
      window.start = window.children[0].name
    } else {
      window.children.length = WINDOW_ROWS_MAX
      window.hasMore = true
    }
  }

  async open() {
    if (!this.window) await (this.#opening ??= this.load('', { isNew: true }).finally(() => (this.#opening = undefined)))
  }

  loadMore() {
    return this.load(this.window?.children.at(-1)?.name ?? '', { limit: PAGE_ROWS + 1 })
  }

  /**
   * Returns the first child whose name is `name` or follows it, and moves the window there if necessary.
   *
   * @param {string} name
   */
  async seek(name) {
    await this.open()
    const find = () => this.window?.children.find((child) => !precedes(child.name, name))
    if (this.window && (precedes(name, this.window.start) || (!find() && this.window.hasMore)))
      await this.load(name, { isNew: true })
    else if (find()?.name !== name) await this.load(name, { limit: 1 })
    return find()
  }
}

export class Tree {
  root = new Entry()
  /** The topics of the node itself, which the root does not list. */
  #system = Object.assign(new Entry(this.root, '$SYS'), { isBranch: true })
  /** Counts from before this time are wrong, because the page has written since. */
  writtenAt = 0

  /**
   * Returns the rows of all open branches, after closing branches if there are too many.
   *
   * @param {Entry} [kept] stays visible
   * @returns {Row[]}
   */
  rows(kept = this.root) {
    /** @type {Row[]} */
    const rows = []
    /** @param {Entry} entry */
    function add(entry) {
      if (entry.parent) rows.push({ entry, kind: 'topic' })
      if (entry.window?.start) rows.push({ entry, kind: 'earlier' })
      entry.window?.children.filter(({ topic }) => topic !== '$SYS').forEach(add)
      if (entry.window?.hasMore) rows.push({ entry, kind: 'more' })
    }
    add(this.root)
    if (rows.length && hasRight('monitor')) add(this.#system)
    const surplus = rows.length > ROWS_MAX && rows.find(({ entry }) => entry.window && !entry.contains(kept))
    if (!surplus) return rows
    surplus.entry.window = undefined
    return this.rows(kept)
  }

  /**
   * Opens the branches above `topic`, and returns its entry if it exists.
   *
   * @param {string} topic
   */
  async reveal(topic) {
    let entry = this.root
    for (const name of topic.split('/')) {
      const child = entry === this.root && name === '$SYS' ? this.#system : await entry.seek(name)
      if (child?.name !== name) return undefined
      entry = child
    }
    return entry
  }

  /**
   * The entry of `topic`, without a request; `former` if it would be in a closed branch.
   *
   * @type {(topic: string, former?: Entry) => Entry | undefined}
   */
  find(topic, former) {
    if (!topic || topic.startsWith('$')) return former
    /** @type {Entry | undefined} */
    let entry = this.root
    for (const name of topic.split('/')) {
      if (entry?.isBranch && !entry.window) return former
      entry = entry?.window?.children.find((child) => child.name === name)
    }
    return entry
  }

  /**
   * Opens small branches until there are `wanted` rows, so that a small tree shows its values at once.
   *
   * @type {(wanted: number, changed: () => void, entry?: Entry) => Promise<void>}
   */
  async unfold(wanted, changed, entry = this.root) {
    const children = entry.window?.children ?? []
    // The largest branch of the first level is most likely what the user has come for.
    for (const child of entry.parent ? children : children.toSorted((a, b) => (b.count?.topics ?? 0) - (a.count?.topics ?? 0))) {
      if (this.rows().length >= wanted) return
      if (!child.isBranch || !child.count || child.count.topics > PAGE_ROWS) continue
      if (!child.window) await child.load('', { isNew: true, counts: true })
      changed()
      await this.unfold(wanted, changed, child)
    }
  }

  /**
   * Reads the visible rows again, to find new and removed topics among them.
   *
   * @param {Row[]} visible
   */
  async refresh(visible) {
    const entries = visible.flatMap(({ entry, kind }) => (kind === 'topic' && entry !== this.#system ? entry : []))
    /** @type {Map<Entry, Entry[]>} */
    const branches = new Map([[this.root, []], ...Map.groupBy(entries, (entry) => entry.parent ?? this.root)])
    for (const { entry } of visible) if (entry.window?.children.length === 0) branches.set(entry, [])
    for (const [parent, shown] of branches) {
      if (!parent.window) continue
      const { children, start, hasMore } = parent.window
      // From the child before the first, so that a new one between the two is found.
      const previous = children[children.indexOf(shown[0]) - 1]
      const isAtEnd = !hasMore && shown.at(-1) === children.at(-1)
      const rest = COUNT_REST_MS * shown.reduce((sum, { count }) => sum + (count?.topics ?? 0), 0)
      const oldest = Math.max(this.writtenAt, performance.now() - rest)
      const counts = !children.length || shown.some(({ isBranch, count }) => isBranch && (!count || count.at < oldest))
      const limit = shown.length + (previous ? 1 : 0) + (isAtEnd ? PAGE_ROWS : 0)
      if (limit) await parent.load(previous?.name ?? start, { limit, counts })
    }
  }
}
