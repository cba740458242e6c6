// Translates the options of CouchDB's queries. Banyan maps, orders, selects and groups.

import { call, failure, list } from './banyan.mjs'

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

/** @type {(view: string, reduce: string | undefined, options: Json) => Promise<Json>} */
export async function query(view, reduce, options) {
  const path = `views/${view}/rows`
  const { skip = 0, limit = Infinity, group_level = options.group ? 'all' : 0 } = options
  const consistency = options.stale ? 'local' : undefined
  const parameters = { ...selection(options), consistency }
  if (reduce && options.reduce !== false) {
    if (!(reduce in REDUCERS)) throw failure(501, 'Banyan has no reduce functions')
    const groups = await list(path, { ...parameters, group_level }, skip + limit)
    return { rows: groups.slice(skip).map((group) => ({ key: group.key, value: REDUCERS[reduce](group) })) }
  }
  const rows = await list(path, parameters, skip + limit)
  const { count } = await call('GET', path, { count: true, consistency })
  return { total_rows: count, offset: skip, rows: rows.slice(skip).map(toRow) }
}
