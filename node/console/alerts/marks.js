// The marks of the rows of a table that have a raised alert.
//
// An alert topic is a member of its object, so a mark is as live as its row. A device may send the same shape, so the publisher
// of one topic at each path decides.

import { getRecord } from '../net/api.js'
import { namesOf } from '../objects/columns.js'
import { h } from '../ui/dom.js'

const PUBLISHER = '$alert/'
/** A path may get an alert later, and a topic may be cleared while it is read; ms. */
const RECHECK_MS = 10_000

/**
 * Moves the columns that look like those of alerts to the end. They are wide and mostly empty.
 *
 * @type {(columns: Set<string>) => string[]}
 */
export function alertsLast(columns) {
  const all = [...columns]
  const parents = all.filter((path) => path.endsWith('.since')).map((path) => path.slice(0, -'since'.length))
  const alerts = parents.filter((parent) => all.some((path) => path.startsWith(`${parent}values`)))
  const { own = [], late = [] } = Object.groupBy(all, (path) => (alerts.some((each) => path.startsWith(each)) ? 'late' : 'own'))
  return [...own, ...late]
}

export class Marks {
  /** @type {Map<string, { name?: string, at: number }>} by the path of `since`, for one filter of objects */
  known = new Map()

  /** @param {() => void} changed called when the rows must be drawn again */
  constructor(changed) {
    this.changed = changed
  }

  /** @type {(row: import('../objects/columns.js').Row) => Content} */
  of({ topic, cells }) {
    const paths = [...cells.keys()].filter((path) => path.endsWith('.since') && /^"[\d-]+T[\d:]+Z"$/.test(cells.get(path) ?? ''))
    const names = new Set(paths.flatMap((path) => this.#nameAt(topic, path) ?? []))
    const title = `Raised: ${[...names].join(', ')}`
    return names.size > 0 && h('span', { class: 'raised', role: 'img', title })
  }

  /** @type {(root: string, path: string) => string | undefined} */
  #nameAt(root, path) {
    const found = this.known.get(path)
    if (found && (found.name || performance.now() - found.at < RECHECK_MS)) return found.name
    const at = performance.now()
    this.known.set(path, { at })
    const retry = () => void setTimeout(this.changed, RECHECK_MS)
    getRecord([root, ...namesOf(path).slice(0, -1)].join('/')).then((record) => {
      if (!record?.publisher?.startsWith(PUBLISHER)) return retry()
      this.known.set(path, { name: record.publisher.slice(PUBLISHER.length), at })
      this.changed()
    }, retry)
  }
}
