// A live result as a plain value, for the hooks of React and Vue.

import { EMPTY } from './subscription.js'

/** @import { LiveResult, QueryOptions, Reading } from '../index.js' */

/** The options that choose and sort the rows of a query. */
const CHOOSING = ['where', 'params', 'orderBy', 'order', 'after', 'limit']

/** @type {Reading<any>} */
export const LOADING = Object.freeze({ ...EMPTY, state: 'loading', error: undefined })

/** @type {(_: string, value: unknown) => unknown} for the numbers that JSON refuses, or writes as `null` */
const withNumbers = (_, value) =>
  typeof value === 'bigint' || typeof value === 'number' ? { [typeof value]: String(value) } : value

/** @type {(subject?: string, options?: object) => string} equal for arguments with the same content */
export const keyOf = (subject, options) => JSON.stringify([subject, options], withNumbers)

/**
 * Equal for queries that differ only in `CHOOSING`. After any other change, the former rows are about another subject, or lack
 * members that the component reads.
 *
 * @type {(subject?: string, options?: QueryOptions) => string}
 */
export function shapeOf(subject, options) {
  const others = Object.entries(options ?? {}).filter(([name, value]) => value !== undefined && !CHOOSING.includes(name))
  return keyOf(subject, others)
}

/**
 * The stand-in for the result of the next query of the same shape. It has no `after`, which is a position in the former query.
 *
 * @type {(former: Reading<any>) => Reading<any>}
 */
export const outdated = (former) =>
  former.state === 'live' || former.state === 'stale' ? { ...former, state: 'stale', after: undefined } : LOADING

/**
 * Calls `show` with each state of the result that `open` returns. Returns the function that closes it.
 *
 * @type {(open: () => LiveResult<any>, show: (reading: Reading<any>) => void) => () => void}
 */
export function follow(open, show) {
  let live
  try {
    live = open()
  } catch (error) {
    // Filter and options often come from a form, and an exception would remove the whole page.
    show({ ...LOADING, state: 'closed', error: /** @type {Error} */ (error) })
    return () => {}
  }
  const update = () => show({ ...live.current, state: live.state, error: live.error })
  const stops = [live.on('change', update), live.on('state', update), () => live.close()]
  return () => stops.forEach((stop) => stop())
}
