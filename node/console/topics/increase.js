// What a counter has gained on each day of the browser's time zone, as bars.

import { get } from '../net/api.js'
import { chart } from '../ui/chart.js'
import { h } from '../ui/dom.js'
import { button } from '../ui/widgets.js'
import { missingNote, saveHistory } from './past.js'

/** More bars would be too narrow to see. */
const DAYS_MAX = 400

/**
 * The days of the period that ends with the last change up to the revision `until`.
 *
 * @type {(selection: { topic: string, until?: number }, path: string, period_s: number, signal: AbortSignal) => Promise<HTMLElement>}
 */
export async function chartOfIncrease(selection, path, period_s, signal) {
  const [newest] = (await get('/v1/history', { ...selection, order: 'desc', limit: 1, values: false }, signal)).items
  const end = (newest?.timestamp ?? 0) / 1000
  // All days are whole. Without a range, they end with the last change too.
  const range = Number.isFinite(period_s) && {
    from: new Date(Math.max(0, new Date(end - period_s * 1000).setHours(0, 0, 0, 0))).toJSON(),
    to: new Date(new Date(end).setHours(24, 0, 0, 0)).toJSON(),
  }
  const days = { ...selection, ...range, path, step_s: '1d', zone: Intl.DateTimeFormat().resolvedOptions().timeZone }
  let page = await get('/v1/history', { ...days, order: 'desc', limit: DAYS_MAX }, signal)
  const steps = page.steps ?? []
  while (page.next && steps.length < DAYS_MAX) {
    page = await get('/v1/history', { cursor: page.next, limit: DAYS_MAX - steps.length }, signal)
    steps.push(...(page.steps ?? []))
  }
  /** @param {'increase' | 'resets'} name */
  const total = (name) => steps.reduce((sum, step) => sum + step[name], 0)
  const bars = steps.map((step) => ({ from: step.at, to: step.ends_at, value: step.increase, name: step.from.slice(0, 10) }))
  const series = [
    { name: 'Total', points: [], summary: total('increase') },
    { name: 'Resets', points: [], summary: total('resets') },
  ]
  const title = `Increase of ${path} by day${page.next ? `, in the last ${DAYS_MAX} days` : ''}`
  return h(
    'div',
    'stack',
    page.truncated && missingNote('This period begins before the oldest kept value.', page.horizon),
    chart(title, series, { bars, fromZero: true, period: [bars.at(-1)?.from ?? 0, bars[0]?.to ?? 0] }),
    h(
      'div',
      'row',
      button('Export these days as CSV', () => saveHistory(days, signal)),
    ),
  )
}
