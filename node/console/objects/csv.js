// Exports all matches of a query as CSV (RFC 4180).

import { getText, Problem, whileBusy } from '../net/api.js'
import { pagesBy } from '../net/lists.js'
import { exporting, quoted, saveCsv } from '../ui/csv.js'
import { counted, number } from '../ui/format.js'
import { notify } from '../ui/widgets.js'
import { cellAt, grouped, isFunction, parseAnswer, titleOf, TOPIC } from './columns.js'
import { isNumber, plain } from './json.js'

const PAGE_OBJECTS = 5000
const COLUMNS_MAX = 1000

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
  const { paths, records, revision } = await exporting('object', signal, (...rest) => readAll(selection, chosen, ...rest))
  const columns = [...grouped([...paths].filter((path) => !isFunction(path))), ...chosen.filter(isFunction)]
  const places = [0, ...columns.map((path) => [...paths].indexOf(path) + 1)]
  const ordered = records.map((fields) => places.map((place) => fields[place]))
  saveCsv('objects.csv', [TOPIC, ...columns].map(titleOf), ordered)
  notify('good', `Exported all matches of revision ${revision}: ${counted(records.length, 'object')}, ordered by topic.`)
}
