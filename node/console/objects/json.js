// Reads and changes JSON as text, so that numbers keep their digits and members their order. All input is valid JSON.

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s{}[\],:"]+/g

/** The member with the value of a topic that has children. */
export const OWN_VALUE = '.value'

/** @typedef {{ name: string, nameAt: number, start: number, end: number }} Part a member or element, with its offsets */

/** @type {(json: string) => boolean} */
export const isObject = (json) => /^\s*\{/.test(json)

/** @type {(json: string) => boolean} */
export const isNumber = (json) => /^-?\d/.test(json)

/** @type {(json: string) => string} the content of a string, and any other value as it is */
export const plain = (json) => (json[0] !== '"' ? json : json.includes('\\') ? JSON.parse(json) : json.slice(1, -1))

/** @type {(json?: string) => string | undefined} the same for texts that differ only in white space and escapes */
export const normal = (json) =>
  json
    ?.match(TOKEN)
    ?.map((token) => (token[0] === '"' ? JSON.stringify(plain(token)) : token))
    .join('')

/**
 * The members of an object, or the elements of an array.
 *
 * @param {string} json
 */
function partsOf(json) {
  /** @type {Part[]} */
  const parts = []
  let [depth, name, nameAt, start, end] = [0, '', -1, -1, -1]
  for (const { 0: token, index } of json.matchAll(TOKEN)) {
    if (token === '}' || token === ']') depth--
    if (depth === 1 && token === ':') [name, nameAt, start] = [plain(json.slice(start, end)), start, -1]
    else if (depth === 0 || (depth === 1 && token === ',')) {
      if (start >= 0) parts.push({ name, nameAt, start, end })
      start = -1
    } else [start, end] = [start < 0 ? index : start, index + token.length]
    if (token === '{' || token === '[') depth++
  }
  return parts
}

/** @type {(array: string) => string[]} */
export const elementsOf = (array) => partsOf(array).map(({ start, end }) => array.slice(start, end))

/** @type {(json?: string) => Map<string, string>} a repeated name has its last value, as in a node */
export const membersOf = (json = '') =>
  new Map(isObject(json) ? partsOf(json).map(({ name, start, end }) => [name, json.slice(start, end)]) : [])

/** @type {(json: string | undefined, names: string[]) => string | undefined} */
export const valueAt = (json, names) => names.reduce((within, name) => membersOf(within).get(name), json)

/**
 * The names that lead to the value which a node finds at `names`: without such a child, it looks in `.value`.
 *
 * @type {(json: string | undefined, names: string[]) => string[]}
 */
export function resolved(json, names) {
  const [name, ...rest] = names
  if (name === undefined) return []
  const members = membersOf(json)
  if (members.has(name)) return [name, ...resolved(members.get(name), rest)]
  const own = members.get(OWN_VALUE)
  const inner = own ? resolved(own, names) : []
  return membersOf(own).has(inner[0]) ? [OWN_VALUE, ...inner] : names
}

/**
 * Sets the member at `names`, or removes it without a `value`. All other characters stay. Returns `undefined` if the names
 * lead into something that is not an object.
 *
 * @type {(json: string | undefined, names: string[], value: string | undefined) => string | undefined}
 */
export function withValue(json = '{}', [name, ...rest], value) {
  if (name === undefined) return value
  if (!isObject(json)) return undefined
  const parts = partsOf(json)
  const index = parts.findLastIndex((part) => part.name === name)
  const [before, part, after] = [parts[index - 1], parts[index], parts[index + 1]]
  if (part && value === undefined && !rest.length) {
    return json.slice(0, before?.end ?? part.nameAt) + json.slice(before ? part.end : (after?.nameAt ?? part.end))
  }
  const inner = withValue(part && json.slice(part.start, part.end), rest, value)
  if (inner === undefined) return undefined
  if (part) return json.slice(0, part.start) + inner + json.slice(part.end)
  const end = parts.at(-1)?.end ?? json.indexOf('{') + 1
  return `${json.slice(0, end)}${parts.length ? ',' : ''}${JSON.stringify(name)}:${inner}${json.slice(end)}`
}
