// What every view of a history offers: a warning if values may be missing, and an export as CSV.

import { request, whileBusy } from '../net/api.js'
import { link } from '../net/link.js'
import { saveFile } from '../net/lists.js'
import { exporting } from '../ui/csv.js'
import { h } from '../ui/dom.js'
import { dateTime } from '../ui/format.js'
import { notify } from '../ui/widgets.js'

/** @type {(time: number) => string} */
const missing = (time) => `Values may be missing: the history is complete only from ${dateTime(time)}`

/** @type {(cause: string, horizon: Api['Horizon']) => HTMLElement} */
export const missingNote = (cause, { time, revision }) =>
  h('p', { class: 'note warn', role: 'status' }, `${cause} ${missing(time)} (revision ${revision}).`)

/** @type {(horizon: Api['Horizon']) => HTMLElement} */
export const trimmedNote = (horizon) => missingNote('The history has dropped old changes since this list was opened.', horizon)

/**
 * Saves a history as the node writes it: its values, or with `step_s` its steps.
 *
 * @type {(selection: Query<'/v1/history', 'get'>, signal: AbortSignal) => Promise<void>}
 */
export async function saveHistory(selection, signal) {
  const noun = selection.step_s ? 'step' : 'change'
  const query = { ...selection, consistency: link.state === 'stale' ? 'local' : undefined }
  const { table, truncated } = await exporting(noun, signal, async (signal) => {
    const response = await whileBusy(() => request('/v1/history', query, { headers: { Accept: 'text/csv' }, signal }))
    return { table: await response.blob(), truncated: response.headers.get('Banyan-Truncated') }
  })
  saveFile('history.csv', 'text/csv', [table])
  const done = `Exported the ${noun}s.`
  // With an action, even an empty one, the warning stays until it is dismissed.
  if (truncated) notify('warn', `${done} ${missing(Date.parse(truncated) * 1000)}.`, null)
  else notify('good', done)
}
