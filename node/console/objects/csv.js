// Exports all matches of a query as CSV (RFC 4180).

import { getText, Problem, whileBusy } from '../net/api.js'
import { pagesBy, saveFile } from '../net/lists.js'
import { render } from '../ui/dom.js'
import { counted, number } from '../ui/format.js'
import { button, notify } from '../ui/widgets.js'
import { cellAt, grouped, isFunction, parseAnswer, titleOf, TOPIC } from './columns.js'
import { isNumber, plain } from './json.js'

const PAGE_OBJECTS = 5000
const COLUMNS_MAX = 1000
/** A spreadsheet would run such a text as a formula, also after it has trimmed it. */
const FORMULA = /^([\t\r\n]|\s*[=+\-@])/

/** @type {(text: string) => string} */
const quoted = (text) => `"${FORMULA.test(text) ? "'" : ''}${text.replaceAll('"', '""')}"`

/** @type {(json?: string) => string} */
const fieldOf = (json = '') => (isNumber(json) || /^(true|false|null|)$/.test(json) ? json : quoted(plain(json)))

/**
 * Reads all pages, which are of one revision.
 *
 * @param {Query<'/v1/objects', 'get'>} selection
 * @param {string[]} chosen the columns; if there are none, all that any match has
 * @param {AbortSignal} signal
 * @param {(count: number) => void} progress
 */
async function readAll(selection, chosen, signal, progress) {
  const read = async (/** @type {string | undefined} */ cursor) =>
    parseAnswer(await whileBusy(() => getText('/v1/objects', { ...selection, limit: PAGE_OBJECTS, cursor }, signal)))
  const begin = () => ({ paths: new Set(chosen), records: /** @type {string[][]} */ ([]), revision: 0 })
  let all = begin()
  for await (const page of pagesBy(read)) {
    if (page.isFirst) all = begin()
    all.revision = page.revision
    for (const row of page.rows) {
      if (!chosen.length) for (const path of row.cells.keys()) all.paths.add(path)
      if (all.paths.size > COLUMNS_MAX) {
        throw new Problem({ detail: `The objects have more than ${number(COLUMNS_MAX)} columns. Choose some under Columns.` })
      }
      all.records.push([quoted(row.topic), ...[...all.paths].map((path) => fieldOf(cellAt(row, path)))])
    }
    progress(all.records.length)
  }
  return all
}

/** @type {(selection: Query<'/v1/objects', 'get'>, chosen: string[], signal: AbortSignal) => Promise<void>} */
export async function exportCsv(selection, chosen, signal) {
  const stopped = new AbortController()
  const notice = notify(
    'plain',
    'Exporting…',
    button('Stop', () => stopped.abort()),
  )
  const progress = (/** @type {number} */ count) => render(notice.children[0], `Exporting… ${counted(count, 'object')} so far.`)
  const reading = readAll(selection, chosen, AbortSignal.any([signal, stopped.signal]), progress)
  const { paths, records, revision } = await reading.finally(() => notice.remove())
  const columns = [...grouped([...paths].filter((path) => !isFunction(path))), ...chosen.filter(isFunction)]
  const places = [0, ...columns.map((path) => [...paths].indexOf(path) + 1)]
  const lines = records.map((fields) => `${places.map((place) => fields[place])}\r\n`)
  // Without the byte order mark, Excel does not read UTF-8.
  saveFile('objects.csv', 'text/csv', [`\ufeff${[TOPIC, ...columns].map(titleOf).map(quoted)}\r\n`, ...lines])
  notify('good', `Exported all matches of revision ${revision}: ${counted(records.length, 'object')}, ordered by topic.`)
}
