// Translates the options of CouchDB's queries. Banyan maps, orders, selects and groups.

import { call, list } from './banyan.mjs'

/** @import { Json } from './banyan.mjs' */

/** @type {Record<string, (group: Json) => unknown>} */
const REDUCERS = {
  _count: ({ count }) => count,
  _sum: ({ sum }) => sum,
  _stats: ({ count, sum, min, max }) => ({ count, sum, min, max }),
}

/** @param {Json} options */
function selection(options) {
  const { startkey = options.start_key, endkey = options.end_key, descending } = options
  return {
    key: JSON.stringify(options.key),
    keys: JSON.stringify(options.keys),
    startkey: JSON.stringify(descending ? endkey : startkey),
    endkey: JSON.stringify(descending ? startkey : endkey),
    inclusive_end: descending ? undefined : options.inclusive_end,
    order: descending ? 'desc' : undefined,
    records: options.include_docs,
  }
}

/** @param {Json} row */
function toRow({ topic, key, value, record }) {
  return { id: decodeURIComponent(topic.split('/').at(-1)), key, value, ...(record && { doc: record.json }) }
}

/**
 * Banyan has no `skip`. Without it, `limit` is sent as given, so that Banyan validates it.
 *
 * @type {(path: string, parameters: Json, options: Json) => Promise<Json>}
 */
async function read(path, parameters, { skip = 0, limit }) {
  const end = skip ? Number(skip) + Number(limit) : limit
  const { revision, items } = await (limit === undefined ? list(path, parameters) : call('GET', path, { ...parameters, limit: end }))
  return { revision, items: items.slice(skip) }
}

/** @type {(view: string, reduce: string | undefined, options: Json) => Promise<Json>} */
export async function query(view, reduce, options) {
  const path = `/v1/views/${view}/rows`
  const consistency = options.stale ? 'local' : undefined
  const parameters = { ...selection(options), consistency }
  if (reduce && options.reduce !== false) {
    const { group_level = options.group ? 'all' : 0 } = options
    const { items } = await read(path, { ...parameters, group_level }, options)
    return { rows: items.map((/** @type {Json} */ group) => ({ key: group.key, value: REDUCERS[reduce](group) })) }
  }
  const { revision, items } = await read(path, parameters, options)
  const { count } = await call('GET', path, { count: true, consistency })
  return { total_rows: count, offset: options.skip ?? 0, rows: items.map(toRow), ...(options.update_seq && { update_seq: revision }) }
}
