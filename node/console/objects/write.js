// Writes one cell. Its path leads through levels of topics, and then through members of one value.

import { getRecord, Problem, send } from '../net/api.js'
import { pagesOf } from '../net/lists.js'
import { replacePayload } from '../topics/edit.js'
import { parseJson } from '../ui/message.js'
import { normal, OWN_VALUE, plain, resolved, valueAt, withValue } from './json.js'

/** A write is repeated this often while others change other members of its topic. */
const ATTEMPTS_MAX = 20

/**
 * @typedef {object} Place
 * @property {string} topic
 * @property {string[]} members the names within its value
 * @property {Api['Record'] | null} [model] if the topic has no value: the one that it has in another object
 */

/** The cell has another value than the one that was to be replaced. */
export class Conflict extends Problem {
  /** @param {string | undefined} json the present value */
  constructor(json) {
    const change = json === undefined ? 'removed this value' : `changed this value to ${json.slice(0, 200)}`
    super({ detail: `Nothing was written: someone else has ${change}.` })
    this.json = json
  }
}

/** @type {(topic: string, name: string) => Promise<boolean>} whether a name that is no child leads into the topic's value */
async function isInValue(topic, name) {
  if (name === OWN_VALUE) return true
  const json = jsonOf(await getRecord(topic))
  return valueAt(json, resolved(json, [name])) !== undefined
}

/**
 * Follows `names` through the topics beneath `root`, as a node folds them. `depth` is the number of names that are levels.
 * With `isOwn`, the other names lead into the value of a topic that has children.
 *
 * @type {(root: string, names: string[]) => Promise<{ depth: number, isOwn: boolean, exists: boolean }>}
 */
async function descend(root, names) {
  /** @type {string[]} */
  const topics = []
  for await (const page of pagesOf({ filter: `${root}/#`, values: false })) topics.push(...page.items.map(({ topic }) => topic))
  const hasChildren = (/** @type {string} */ parent) => topics.some((topic) => topic.startsWith(`${parent}/`))
  let [topic, depth] = [root, 0]
  for (; hasChildren(topic); depth++) {
    if (depth === names.length) throw new Problem({ detail: `In this object, ${topic} is a branch. Edit its topics in Topics.` })
    const child = `${topic}/${names[depth]}`
    const isOwn = !topics.includes(child) && !hasChildren(child) && (await isInValue(topic, names[depth]))
    if (isOwn) return { depth, isOwn, exists: true }
    topic = child
  }
  return { depth, isOwn: false, exists: topics.includes(topic) }
}

/**
 * Finds the topic that holds a cell. If there is none yet, the object gets the layout of `otherRoot`, which has that cell.
 *
 * @type {(root: string, names: string[], otherRoot?: string) => Promise<Place>}
 */
export async function placeOf(root, names, otherRoot) {
  if (names.includes('.base64')) throw new Problem({ detail: 'This value is binary. Edit it in Topics.' })
  const own = await descend(root, names)
  const other = !own.exists && otherRoot !== undefined && (await descend(otherRoot, names))
  const { depth, isOwn } = other && other.depth + Number(other.isOwn) >= own.depth ? other : own
  const levels = names.slice(0, depth)
  const odd = levels.find((name) => /[/+#]/.test(name))
  if (odd) throw new Problem({ detail: `This object has subtopics here, and “${odd}” cannot be a level of a topic.` })
  const model = other ? await getRecord([otherRoot, ...levels].join('/')) : null
  const topic = [root, ...levels].join('/')
  const members = names.slice(depth + Number(isOwn && names[depth] === OWN_VALUE))
  return { topic, members: resolved(jsonOf(await getRecord(topic)), members), model }
}

/** @type {(record?: Api['Record'] | null) => boolean} whether an object has its payload as a string */
const isText = (record) => Boolean(record) && parseJson(record?.payload?.replace(/^\ufeff/, '') ?? '') === undefined

/** @type {(record: Api['Record'] | null) => string | undefined} */
const jsonOf = (record) => (isText(record) ? JSON.stringify(record?.payload ?? '') : (record?.payload ?? undefined))

/** @type {(place: Place, record: Api['Record'] | null, value: string | undefined) => string | undefined} */
function payloadWith({ topic, members, model }, record, value) {
  if (!members.length) {
    // A device that sends ON does not expect "ON".
    const text = value && plain(value)
    return text && isText(record ?? model) && parseJson(text) === undefined ? text : value
  }
  const payload = withValue(jsonOf(record), members, value)
  if (payload) return payload
  throw new Problem({ detail: `The value of ${topic} has no JSON object for this field. Edit it in Topics.` })
}

/**
 * Replaces the value `expected` of a cell, and returns the payloads of its topic before and after.
 *
 * @param {Place} place
 * @param {string | undefined} expected
 * @param {(record: Api['Record'] | null) => string | undefined} change returns the next payload, or none to delete the topic
 */
async function update({ topic, members, model }, expected, change) {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const record = await getRecord(topic)
    if (record?.payload_base64) throw new Problem({ detail: `The value of ${topic} is binary. Edit it in Topics.` })
    const present = valueAt(jsonOf(record), members)
    if (normal(present) !== normal(expected)) throw new Conflict(present)
    const payload = change(record)
    const body = { if: [{ topic, revision: record?.revision ?? 0 }], then: [{ delete: { topic } }] }
    const isWritten = payload
      ? await replacePayload(topic, record, payload, model?.content_type)
      : (await send('post', '/v1/transactions', {}, { body })).succeeded
    if (isWritten) return { before: record?.payload ?? undefined, after: payload }
  }
  throw new Problem({ detail: `Nothing was written: ${topic} changes too often. Try again.` })
}

/**
 * Sets a cell that still has the value `former`, or throws a `Conflict`. Returns the function that undoes it.
 *
 * @type {(place: Place, former: string | undefined, value: string) => Promise<() => Promise<unknown>>}
 */
export async function writeCell(place, former, value) {
  const { before, after } = await update(place, former, (record) => payloadWith(place, record, value))
  return () => update(place, value, (record) => (record?.payload === after ? before : payloadWith(place, record, former)))
}
