// A payload in the editor. A text area turns every line end into `\n`, so the stored ones are put back.

import { explain, Problem } from '../net/api.js'

/** @import { Values } from '../ui/form.js' */

/**
 * For each of `lines`, the end of the former line that it continues; `undefined` for a new line.
 *
 * @typedef {(former: string[], ends: (string | undefined)[], lines: string[]) => (string | undefined)[]} Matching
 */

/** Comparing more pairs of lines would stall the page. */
const PAIRS_MAX = 4_000_000
const JSON_TYPE = /[/+]json\s*(;|$)/i
/** It excludes texts such as `[warn] low battery`. */
const JSON_START = /^\s*(\{|\[\s*([-\d"'{[]|true|false|null))/

/** @type {(text: string) => string} */
export const asShown = (text) => text.replace(/\r\n?/g, '\n')

/** @type {Matching} by the fewest insertions, deletions and changes */
function matchByDistance(former, ends, lines) {
  const width = lines.length + 1
  const costs = new Uint32Array((former.length + 1) * width)
  /** @type {(row: number, column: number) => number[]} the costs after a line that continues, a deleted one, and a new one */
  const ways = (row, column) => [
    costs[(row - 1) * width + column - 1] + (former[row - 1] === lines[column - 1] ? 0 : 3),
    costs[(row - 1) * width + column] + 2,
    costs[row * width + column - 1] + 2,
  ]
  for (let row = 0; row <= former.length; row++) {
    for (let column = 0; column < width; column++) {
      costs[row * width + column] = row && column ? Math.min(...ways(row, column)) : 2 * (row + column)
    }
  }
  const found = Array(lines.length).fill(undefined)
  for (let [row, column] = [former.length, lines.length]; row && column;) {
    const way = ways(row, column).indexOf(costs[row * width + column])
    if (way === 0) found[--column] = ends[--row]
    else if (way === 1) row--
    else column--
  }
  return found
}

/** @type {(lines: string[]) => Map<string, number>} the index of each line, or -1 if it is repeated */
const placesOf = (lines) => lines.reduce((places, line, index) => places.set(line, places.has(line) ? -1 : index), new Map())

/** @type {Matching} divides long texts at a line that occurs once in each */
function matchInHalves(former, ends, lines) {
  const rows = placesOf(former)
  const anchors = [...placesOf(lines)].map(([line, column]) => [rows.get(line) ?? -1, column]).filter((at) => !at.includes(-1))
  if (anchors.length) {
    const [row, column] = anchors[anchors.length >> 1]
    return [
      ...match(former.slice(0, row), ends.slice(0, row), lines.slice(0, column)),
      ...match(former.slice(row), ends.slice(row), lines.slice(column)),
    ]
  }
  if (lines.every((line, index) => line === former[index] || !rows.has(line))) return lines.map((_, index) => ends[index])
  throw new Problem({
    field: 'payload',
    detail: 'The mixed line ends of this long value cannot be kept. Save the changes in one place at a time.',
  })
}

/** @type {Matching} */
function match(former, ends, lines) {
  const shorter = Math.min(former.length, lines.length)
  let [head, tail] = [0, 0]
  while (head < shorter && former[head] === lines[head]) head++
  while (head + tail < shorter && former.at(-1 - tail) === lines.at(-1 - tail)) tail++
  /** @type {<T>(all: T[]) => T[]} */
  const middle = (all) => all.slice(head, all.length - tail)
  const method = middle(former).length * middle(lines).length > PAIRS_MAX ? matchInHalves : matchByDistance
  return [...ends.slice(0, head), ...method(middle(former), middle(ends), middle(lines)), ...ends.slice(ends.length - tail)]
}

/**
 * Each line keeps the end that it has in `stored`, and a new one gets the first.
 *
 * @type {(text: string, stored: string) => string}
 */
export function withLineEnds(text, stored) {
  const ends = stored.match(/\r\n?|\n/g) ?? ['\n']
  if (ends.every((end) => end === ends[0])) return text.replaceAll('\n', ends[0])
  const lines = text.split('\n')
  const kept = match(asShown(stored).split('\n'), [...ends, undefined], lines)
  return lines.reduce((whole, line, index) => whole + (kept[index - 1] ?? ends[0]) + line)
}

/**
 * The reason why `text` is not JSON; empty if it is.
 *
 * @param {string} text
 */
function mistakeIn(text) {
  try {
    JSON.parse(text.replace(/^\ufeff/, ''))
    return ''
  } catch (error) {
    return explain(error)
  }
}

/** @type {(values: Values, shown: Api['Record'] | null) => Pick<Api['Record'], 'payload' | 'payload_base64'>} */
export function payloadOf({ payload, encoding, content_type }, shown) {
  const stored = shown?.payload ?? ''
  if (encoding === 'base64') return { payload_base64: payload.replace(/\s/g, '') }
  if (stored && payload === asShown(stored)) return { payload: stored }
  // A value such as `{"temp":NaN}` must stay editable under its content type.
  const wasInvalid = content_type === shown?.content_type && mistakeIn(stored)
  const mistake = payload && JSON_TYPE.test(content_type) && !wasInvalid && mistakeIn(payload)
  if (mistake) {
    throw new Problem({ field: 'payload', detail: `This is not JSON: ${mistake}. Correct it, or change the content type.` })
  }
  return { payload: withLineEnds(payload, stored) }
}

/**
 * The mistake in a changed text that replaces JSON or begins like JSON, whatever its content type; otherwise empty.
 *
 * @type {(text: string | null | undefined, shown: Api['Record'] | null) => string}
 */
export function doubtAbout(text, shown) {
  if (!text || text === shown?.payload) return ''
  return JSON_START.test(text) || !mistakeIn(shown?.payload ?? '') ? mistakeIn(text) : ''
}
