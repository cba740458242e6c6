// Earlier values. It is an entry point of its own, so that other programs do not load it.

import { check, PartialResult } from './errors.js'
import { exchange } from './exchange.js'
import { takeOptions } from './options.js'
import { contentOf, sizeOf, withValue } from './records.js'
import { checkTopic } from './topics.js'

/** @import * as api from '../history.js' */
/** @import { Database } from '../index.js' */

const OPTIONS = ['fromTime', 'toTime', 'since', 'until', 'where', 'order', 'limit', 'cursor', 'allowPartial', 'timeout', 'signal']
/** Writes on the same connection wait behind a page. */
const PAGE_ITEMS = 1000
const REQUEST_BYTES_MAX = 65_536

/** @type {(microseconds: number) => Date} */
const dateOf = (microseconds) => new Date(Math.round(microseconds / 1000))

/** @type {typeof api.history} */
export async function history(db, filter, options = {}) {
  options = takeOptions(options, OPTIONS)
  return read(db, filter, { details: true, json: false }, options, (page) => page.items.map(versionOf))
}

/** @type {typeof api.historySteps} */
export async function historySteps(db, filter, step, options = {}) {
  options = takeOptions(options, [...OPTIONS, 'path', 'offset', 'zone', 'groupBy'])
  const { offset, groupBy, ...others } = options
  const isLength = typeof step === 'string' || (Number.isInteger(step) && step > 0)
  check(isLength, "a step must be a positive whole number of seconds, or a length such as '1d'")
  return read(db, filter, { step_s: step, step_offset_s: offset, group_by: groupBy }, others, (page) => page.steps.map(stepOf))
}

/** @type {(step: any) => api.Step} */
const stepOf = ({ group, at, ends_at, ...figures }) => ({
  topic: group,
  topics: 1,
  ...figures,
  at: dateOf(at),
  endsAt: dateOf(ends_at),
})

/** @type {(item: any) => api.Version<any>} */
function versionOf(item) {
  const { topic, revision, publisher, user, replaced_by: replacedBy, expired = false, late = false } = item
  const write = { topic, revision, timestamp: dateOf(item.timestamp), publisher, user }
  const expiresAt = item.expires_at ? dateOf(item.expires_at) : undefined
  const record = item.deleted ? undefined : withValue({ ...contentOf(packetOf(item)), ...write, expiresAt, pending: false })
  return { ...write, record, replacedBy, expired, late }
}

/** @type {(item: any) => any} the value as a subscriber receives it */
function packetOf({ topic, payload: text, payload_base64: base64, content_type: contentType, user_properties: pairs = [] }) {
  const payload = base64 ? Uint8Array.from(atob(base64), (byte) => byte.charCodeAt(0)) : new TextEncoder().encode(text)
  const userProperties = Object.create(null)
  for (const [name, value] of pairs) userProperties[name] = name in userProperties ? [userProperties[name], value].flat() : value
  return { topic, payload, retain: true, properties: { contentType: contentType ?? undefined, userProperties } }
}

/** @typedef {Record<string, unknown>} Query */

/**
 * @template T
 * @param {Database} db
 * @param {string} filter
 * @param {Query} query
 * @param {api.StepOptions} options
 * @param {(page: any) => T[]} itemsOf
 * @returns {Promise<api.Past<T>>}
 */
async function read(db, filter, query, options, itemsOf) {
  const { fromTime: from, toTime: to, limit = Infinity, allowPartial, timeout, signal, ...others } = options
  const { link } = Object(db)
  check(link, 'the first argument must be the result of connect()')
  checkTopic(filter, true)
  check(limit > 0 && limit === Math.floor(limit), 'limit must be a positive whole number')
  for (const time of [from, to]) check(time === undefined || (time instanceof Date && +time >= 0), 'a time must be a Date')
  query = { ...query, ...others, from, to, [/[+#]/.test(filter) ? 'filter' : 'topic']: filter }
  check(sizeOf(query) < REQUEST_BYTES_MAX, 'the options exceed 64 KiB: shorten them')
  const items = []
  let truncated = false
  for (;;) {
    query.limit = Math.min(limit - items.length, PAGE_ITEMS)
    const page = JSON.parse(await exchange(link, '$db/history', JSON.stringify(query), { timeout, signal }))
    const { revision, horizon, partial = false, next } = page
    truncated ||= Boolean(page.truncated)
    if ((partial || truncated) && !allowPartial) {
      const gap = truncated
        ? `the history is complete only from ${dateOf(horizon.time).toISOString()} on: begin later`
        : 'it also matches topics without a history: narrow the filter'
      throw new PartialResult(`${filter}: ${gap}. To accept a part, pass allowPartial`)
    }
    items.push(...itemsOf(page))
    for (const { topic, timestamp } of page.items ?? []) link.seen.add(topic, timestamp / 1000)
    if (!next || items.length >= limit) {
      return { items, revision, horizon: { ...horizon, time: dateOf(horizon.time) }, partial, truncated, next: next ?? undefined }
    }
    query.cursor = next
  }
}
