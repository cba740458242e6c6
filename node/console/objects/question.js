// The state of a table, which is its address, and the query that it stands for.
//
// The address has `filter`, `where`, `order_by`, `order` and `limit` of the query, the `search` text, the chosen `columns`, the
// `functions` that are columns too, and the filter of each column under its name. `order_by`, `order` and `functions` have a line
// for each element.

import { parseJson } from '../ui/message.js'
import { isFunction, pathsIn, TOPIC } from './columns.js'

/** @typedef {Record<string, string>} State */
/** @typedef {{ by: string, order: 'asc' | 'desc' }} Key */

export const LIMIT_DEFAULT = '1000'
/** Follows every other character in the order of strings. */
const LAST = '\u{10ffff}'
/** The limits of a node for `order_by`, and for `contains()` in one condition. */
const [KEYS_MAX, CONTAINS_MAX] = [4, 8]

/** @type {(state: State) => string[]} */
export const functionsOf = ({ functions = '' }) => functions.split('\n').filter(isFunction)

/** @type {(state: State) => string[]} */
export const filteredColumns = (state) =>
  Object.keys(state).filter((name) => state[name].trim() && [TOPIC, pathsIn(name)[0], ...functionsOf(state)].includes(name))

/** @type {(state: State, candidates: string[]) => string[]} the columns in which the search text is sought */
export const searchedOf = ({ search, where = '' }, candidates) =>
  search ? [TOPIC, ...candidates].slice(0, Math.max(1, CONTAINS_MAX + 1 - where.split('contains(').length)) : []

/**
 * The condition for the filter of one column.
 *
 * @param {string[]} paths one of them must meet it
 * @param {string} text an optional operator and a value
 * @param {(json: string) => string} bind returns the parameter for a value
 */
function conditionOf(paths, text, bind) {
  const [, operator, value] = /^(==?|!=|[<>]=?|)\s*(.*)/s.exec(text.trim()) ?? []
  const parsed = parseJson(value)
  const isLiteral =
    !/^(topic$|text\()/.test(paths[0]) &&
    parsed !== undefined &&
    (parsed === null || !['object', 'string'].includes(typeof parsed))
  const string = typeof parsed === 'string' ? parsed : value
  const from = bind(isLiteral ? value : JSON.stringify(string))
  if (operator || isLiteral) return `${paths[0]} ${!operator || operator === '=' ? '==' : operator} ${from}`
  const to = bind(JSON.stringify(string + LAST))
  return `(${paths.map((path) => `${path} >= ${from} && ${path} < ${to}`).join(' || ')})`
}

/**
 * The parameters that select the objects. The condition of the user comes first, in parentheses if there are filters.
 * With `isInline`, the condition has their values in place of parameters.
 *
 * @type {(state: State, searched: string[], isInline?: boolean) => { filter: string, select: string[], where?: string, params?: string }}
 */
export function selectionOf(state, searched, isInline) {
  const { filter, where, search } = state
  const functions = functionsOf(state)
  const select = functions.length ? ['$', ...functions] : []
  /** @type {string[]} */
  const values = []
  /** @param {string} json */
  const bind = (json) => (isInline ? json : `:filter${values.push(json) - 1}`)
  const levels = filter.split('/').flatMap((level, index) => (level === '+' ? `topic[${index}]` : []))
  const filters = filteredColumns(state).map((path) =>
    conditionOf(path === TOPIC ? [path, ...levels] : [path], state[path], bind),
  )
  if (search) {
    const text = bind(JSON.stringify(search))
    filters.push(`(${searched.map((path) => `contains(${path === TOPIC ? path : `text(${path})`}, ${text})`).join(' || ')})`)
  }
  if (!filters.length) return { filter, select, where: where || undefined }
  return {
    filter,
    select,
    where: [...(where ? [`(${where})`] : []), ...filters].join(' && '),
    params: `{${values.map((json, index) => `"filter${index}":${json}`)}}`,
  }
}

/** @type {(state: State, searched: string[]) => object} */
export function queryOf(state, searched) {
  const keys = state.order_by || state.order ? keysOf(state) : []
  const [order_by, order] = [keys.map(({ by }) => by), keys.map(({ order }) => order)]
  return { ...selectionOf(state, searched), order_by, order, limit: state.limit || LIMIT_DEFAULT }
}

/** @type {(state: State) => Key[]} the columns by which the rows are sorted, the decisive one first */
export function keysOf({ order_by, order = '' }) {
  const orders = order.split('\n')
  return (order_by || TOPIC).split('\n').map((by, index) => ({ by, order: orders[index] === 'desc' ? 'desc' : 'asc' }))
}

/** @type {(keys: Key[]) => State} */
const orderOf = (keys) => ({
  order_by: keys.map(({ by }) => by).join('\n'),
  order: keys.some(({ order }) => order === 'desc') ? keys.map(({ order }) => order).join('\n') : '',
})

/** @type {(state: State, column: string) => State} */
export const orderWithout = (state, column) =>
  keysOf(state).some(({ by }) => by === column) ? orderOf(keysOf(state).filter(({ by }) => by !== column)) : {}

/**
 * The order after a click on a title: ascending, descending, and then without that column. The former columns order its ties.
 *
 * @type {(state: State, column: string) => State}
 */
export function nextOrder(state, column) {
  const keys = keysOf(state)
  const isFirst = keys[0].by === column
  if (isFirst && keys[0].order === 'desc') return orderWithout(state, column)
  if (column === TOPIC) return { order_by: '', order: isFirst ? 'desc' : '' }
  const others = keys.filter(({ by }) => by !== column && by !== TOPIC).slice(0, KEYS_MAX - 1)
  return orderOf([{ by: column, order: isFirst ? 'desc' : 'asc' }, ...others])
}
