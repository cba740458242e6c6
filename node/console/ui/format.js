// Numbers, times and addresses as the user reads them.

export const ABSENT = '–'

/** @type {Intl.NumberFormatOptions} */
const DIGITS = { maximumFractionDigits: 2, maximumSignificantDigits: 3, roundingPriority: 'morePrecision' }
/** @type {Intl.NumberFormat | undefined} slow to create, and the first screen does not need it */
let numberFormat

/** @typedef {(value: number | null | undefined) => string} Format */

/** @type {(format: (value: number) => string) => Format} */
const orAbsent = (format) => (value) => (typeof value === 'number' ? format(value) : ABSENT)

/** @type {(step: number, units: string[]) => Format} */
const scaled = (step, units) =>
  orAbsent((value) => {
    const power = Math.max(
      0,
      units.findLastIndex((_, index) => value >= step ** index),
    )
    const amount = value / step ** power
    return `${amount.toFixed(power && amount < 10 ? 1 : 0)} ${units[power]}`
  })

export const number = orAbsent((value) =>
  /^\d{1,3}$/.test(String(value)) ? String(value) : (numberFormat ??= new Intl.NumberFormat('en', DIGITS)).format(value),
)
/** @type {(spread: number) => Format} as `number`, with enough digits to tell apart values that lie within `spread` */
export function finely(spread) {
  const maximumFractionDigits = Math.min(2 - Math.floor(Math.log10(spread)), 15)
  if (!(spread > 0 && maximumFractionDigits > 2)) return number
  return orAbsent(new Intl.NumberFormat('en', { ...DIGITS, maximumFractionDigits }).format)
}
export const bytes = scaled(1024, ['B', 'KiB', 'MiB', 'GiB', 'TiB'])
export const micros = scaled(1000, ['µs', 'ms', 's'])

/** @type {(count: number, isPartial?: boolean) => string} */
export const atLeast = (count, isPartial) => number(count) + (isPartial ? '+' : '')

/** @type {(count: number, noun: string) => string} */
export const counted = (count, noun) => `${number(count)} ${noun}${count === 1 ? '' : 's'}`

/**
 * The writer of a change in a history: its user, and its client identifier if that differs.
 *
 * @type {(change: { user?: string | null, publisher?: string | null }) => string | null}
 */
export const writer = ({ user, publisher }) => (user && user !== publisher ? `${user} (client ${publisher})` : publisher || null)

export const seconds = orAbsent((span) => {
  if (span < 60) return `${Math.floor(span)} s`
  if (span < 3600) return `${Math.floor(span / 60)} min`
  return span < 48 * 3600 ? `${Math.floor(span / 3600)} h` : `${number(Math.floor(span / 86_400))} d`
})

// Points in time are microseconds since the Unix epoch, as in the HTTP interface.

export const age = orAbsent((at) => {
  const span = (Date.now() - at / 1000) / 1000
  // The clocks of browser and cluster may differ a little.
  return span < -2 ? `in ${seconds(-span)}` : seconds(Math.max(0, span))
})
export const relative = orAbsent((at) => age(at).replace(/^\d.*/, '$& ago'))
export const time = orAbsent((at) => new Date(at / 1000).toTimeString().slice(0, 8))
/** Swedish dates are those of ISO 8601. */
export const dateTime = orAbsent((at) => new Date(at / 1000).toLocaleString('sv'))

/**
 * The address of a screen. Empty parameters are omitted.
 *
 * @type {(screen: string, path?: string, query?: Record<string, string>) => string}
 */
export function href(screen, path = '', query = {}) {
  const search = String(new URLSearchParams(Object.entries(query).filter(([, value]) => value)))
  return `#/${screen}${path && '/'}${encodeURIComponent(path).replaceAll('%2F', '/')}${search && '?'}${search}`
}
