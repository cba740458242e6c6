// What every view of a history offers: a warning if values may be missing, and an export as CSV.

import { get, whileBusy } from '../net/api.js'
import { pagesBy } from '../net/lists.js'
import { exporting, quoted, saveCsv } from '../ui/csv.js'
import { h } from '../ui/dom.js'
import { counted, dateTime } from '../ui/format.js'
import { notify } from '../ui/widgets.js'

/** As in `banyanctl history show --csv`. */
const VALUE_COLUMNS = ['topic', 'timestamp', 'revision', 'writer', 'user', 'deleted', 'value']
const STEP_COLUMNS = ['topic', 'from', 'count', 'min', 'mean', 'max', 'last', 'sum']
const PAGE_ITEMS = 1000
const NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?(e[+-]?\d+)?$/i

/** @type {(horizon: Api['Horizon']) => string} */
const missing = ({ time, revision }) =>
  `Values may be missing: the history is complete only from ${dateTime(time)} (revision ${revision}).`

/** @type {(cause: string, horizon: Api['Horizon']) => HTMLElement} */
export const missingNote = (cause, horizon) => h('p', { class: 'note warn', role: 'status' }, `${cause} ${missing(horizon)}`)

/** @type {(horizon: Api['Horizon']) => HTMLElement} */
export const trimmedNote = (horizon) => missingNote('The history has dropped old changes since this list was opened.', horizon)

/** @type {(at: number) => string} RFC 3339, with microseconds */
const utc = (at) => `${new Date(Math.floor(at / 1000)).toJSON().slice(0, -1)}${String(at % 1000).padStart(3, '0')}Z`

/** @param {Api['ChangeItem']} item */
function valueRecord({ topic, timestamp, revision, publisher, user, deleted = false, payload, payload_base64 }) {
  const text = payload_base64 ? `base64:${payload_base64}` : (payload ?? '')
  const value = deleted ? '' : NUMBER.test(text) ? text : quoted(text)
  return [quoted(topic), utc(timestamp), revision, publisher && quoted(publisher), user && quoted(user), deleted, value]
}

/** @type {(step: Api['PastStep']) => unknown[]} the mean has fewer digits, which hides the rounding errors of the sum */
function stepRecord({ topic, at, count, min, max, last, sum }) {
  return [quoted(topic), utc(at), count, min, Number((sum / count).toPrecision(15)), max, last, sum]
}

/**
 * Saves all pages of a history: its values, or with `step_s` its steps.
 *
 * @type {(selection: Query<'/v1/history', 'get'>, signal: AbortSignal) => Promise<void>}
 */
export async function saveHistory(selection, signal) {
  const noun = selection.step_s ? 'step' : 'change'
  const query = { ...selection, limit: PAGE_ITEMS, ...(selection.step_s ? {} : { details: true, json: false }) }
  const { records, horizon } = await exporting(noun, signal, async (signal, progress) => {
    const begin = () => /** @type {{ records: unknown[][], horizon?: Api['Horizon'] }} */ ({ records: [] })
    let all = begin()
    for await (const page of pagesBy((cursor) => whileBusy(() => get('/v1/history', { ...query, cursor }, signal)))) {
      if (page.isFirst) all = begin()
      if (page.truncated) all.horizon = page.horizon
      all.records.push(...(page.steps?.map(stepRecord) ?? page.items.map(valueRecord)))
      progress(all.records.length)
    }
    return all
  })
  saveCsv('history.csv', selection.step_s ? STEP_COLUMNS : VALUE_COLUMNS, records)
  const done = `Exported ${counted(records.length, noun)}.`
  // With an action, even an empty one, the warning stays until it is dismissed.
  if (horizon) notify('warn', `${done} ${missing(horizon)}`, null)
  else notify('good', done)
}
