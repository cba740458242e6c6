// The order of JSON values as the keys of a view.

const KINDS = ['null', 'boolean', 'number', 'string', 'array', 'object']

/** @param {unknown} value */
const rankOf = (value) =>
  KINDS.indexOf(value === null ? 'null' : Array.isArray(value) ? 'array' : typeof value === 'bigint' ? 'number' : typeof value)

/** @type {(one: any, other: any) => number} 0 for equal values */
export function byKey(one, other) {
  const rank = rankOf(one) - rankOf(other)
  if (rank || one === other) return rank
  if (typeof one === 'string') {
    let index = 0
    while (one[index] === other[index]) index++
    return (one.codePointAt(index) ?? -1) - (other.codePointAt(index) ?? -1)
  }
  if (typeof one !== 'object') return one < other ? -1 : Number(one > other)
  if (!Array.isArray(one)) return byKey(Object.entries(one), Object.entries(other))
  for (let index = 0; index < one.length && index < other.length; index++) {
    const order = byKey(one[index], other[index])
    if (order) return order
  }
  return one.length - other.length
}

/** @type {(key: unknown) => string} equal for equal keys, which may contain a BigInt */
export const textOf = (key) =>
  JSON.stringify(key, (_, part) => (typeof part === 'bigint' ? `n${part}` : typeof part === 'string' ? `s${part}` : part))

/** @type {<T>(former: T | undefined, value: T) => T} `former` if both are equal, so that unchanged rows keep their identity */
export const reuse = (former, value) => (former !== undefined && !byKey(former, value) ? former : value)
