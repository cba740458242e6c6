// The durations and values of alerts as text.

import { Problem } from '../net/api.js'
import { titleOf } from '../objects/columns.js'
import { h } from '../ui/dom.js'
import { ABSENT } from '../ui/format.js'

const UNITS = Object.entries({ d: 86_400, h: 3600, m: 60, s: 1 })
/** Of one alert; its topic has all. */
const [VALUES_MAX, CHARACTERS_MAX] = [4, 80]

/** @type {(seconds: number) => string} exact, and empty for 0 */
export function durationOf(seconds) {
  const unit = UNITS.find(([, size]) => seconds % size === 0)
  return seconds && unit ? `${seconds / unit[1]}${unit[0]}` : ''
}

/** @type {(text: string, field: string) => number} */
export function secondsOf(text, field) {
  const [isValid, count, unit = 's'] = /^(\d+) *([dhms])?$/.exec(text.trim() || '0') ?? []
  if (!isValid) throw new Problem({ field, detail: `“${text}” is not a duration. Write 30s, 10m, 2h or 1d.` })
  const seconds = Number(count) * Object.fromEntries(UNITS)[unit]
  if (seconds >= 2 ** 32) throw new Problem({ field, detail: `“${text}” is too long. Write at most 100 years.` })
  return seconds
}

/** @type {(cells: Iterable<[path: string, json: string]>) => Content} */
export function describeValues(cells) {
  const all = [...cells].filter(([path, json]) => path !== '$' || json !== '{}')
  const lines = all.slice(0, VALUES_MAX).map(([path, json]) => {
    const text = json.length > CHARACTERS_MAX ? `${json.slice(0, CHARACTERS_MAX)}…` : json
    return h('div', '', h('span', 'muted', titleOf(path)), ' ', text)
  })
  return all.length ? [lines, all.length > VALUES_MAX && h('div', 'hint', `and ${all.length - VALUES_MAX} more`)] : ABSENT
}
