// An object as a row of cells. A column is named by its path, such as `$.state.battery` or `$.meta["a b"]`, or by its
// function, such as `time($.state)`.

import { elementsOf, membersOf, OWN_VALUE, plain, resolved, valueAt } from './json.js'

/** Deeper objects are one cell. */
const DEPTH_MAX = 8
const NAME = /^[a-z_]\w*$/i
const SEGMENT = /\.([a-zA-Z_]\w*)|\[("(?:[ !#-[\]-\uffff]|\\["\\bfnrt]|\\u[\da-f]{4})*")\]/g
const PATH = new RegExp(`\\$(?:${SEGMENT.source})*`, 'g')

/** The column of the roots. */
export const TOPIC = 'topic'

/**
 * @typedef {object} Row
 * @property {string} topic its root
 * @property {string} json
 * @property {Map<string, string>} cells the JSON at each path that has no members, and of each function
 * @property {number} index its place in a live result when it arrived
 * @property {{ at: number, cells: Map<string, string> }} [former] the cells before its last change, and the time of that
 */

/** @type {(name: string) => string} */
const segmentOf = (name) => (NAME.test(name) ? `.${name}` : `[${JSON.stringify(name)}]`)

/** @type {(path: string) => string[]} */
export const namesOf = (path) => [...path.matchAll(SEGMENT)].map(([, name, quoted]) => name ?? plain(quoted))

/** @type {(text: string) => string[]} the paths in a text; nothing else of it reaches a condition */
export const pathsIn = (text) => text.match(PATH) ?? []

/** @type {(path: string) => string} */
export const titleOf = (path) => (path === '$' ? '(value)' : path.replace(/^\$\.?/, ''))

/** @type {(column: string) => boolean} */
export const isFunction = (column) => /^\w+\(.*\)$/.test(column)

/**
 * The members with the shortest paths that find them. Those of `.value` need its name only beside a child of their own name.
 *
 * @type {(json: string) => [string[], string][]}
 */
function childrenOf(json) {
  const members = membersOf(json)
  /** @type {(member: [string, string]) => [string[], string][]} */
  function lifted([name, value]) {
    const own = name === OWN_VALUE ? childrenOf(value) : []
    if (!own.length) return [[[name], value]]
    return own.map(([names, value]) => [members.has(names[0]) ? [name, ...names] : names, value])
  }
  return [...members].flatMap(lifted)
}

/** @type {(json: string, path: string, depth: number) => [string, string][]} */
export function cellsOf(json, path, depth) {
  const children = depth < DEPTH_MAX ? childrenOf(json) : []
  if (!children.length) return [[path, json]]
  return children.flatMap(([names, value]) => cellsOf(value, path + names.map(segmentOf).join(''), depth + 1))
}

/** @type {(row: Row, path: string) => string | undefined} */
export const lookUp = ({ json }, path) => valueAt(json, resolved(json, namesOf(path)))

/** @type {(row: Row, column: string) => string | undefined} also for a path that names `.value` without need */
export const cellAt = (row, column) =>
  row.cells.get(column) ?? (column[0] === '$' && column.includes(segmentOf(OWN_VALUE)) ? lookUp(row, column) : undefined)

/**
 * Parses a page of objects, or a line of a live result.
 *
 * @param {string} text
 */
export function parseAnswer(text) {
  const { items = '[]', ...others } = Object.fromEntries(membersOf(text))
  /** @type {Row[]} */
  const rows = elementsOf(items).map((item) => {
    const { topic, json, index, computed } = Object.fromEntries(membersOf(item))
    const cells = new Map([...cellsOf(json, '$', 0), ...membersOf(computed)])
    return { topic: plain(topic), json, index: Number(index), cells }
  })
  /** @type {Omit<Api['ObjectPage'], 'items'> & { reset?: boolean, removed?: string[], error?: Api['Problem'] }} */
  const rest = JSON.parse(`{${Object.entries(others).map(([name, value]) => `"${name}":${value}`)}}`)
  return { ...rest, rows }
}

/**
 * Orders paths as they were found, but with the members of each parent side by side.
 *
 * @type {(paths: Iterable<string>, depth?: number) => string[]}
 */
export const grouped = (paths, depth = 0) =>
  [...Map.groupBy(paths, (path) => namesOf(path)[depth])].flatMap(([name, group]) =>
    name === undefined ? group : grouped(group, depth + 1),
  )
