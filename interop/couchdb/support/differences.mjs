// What may differ between the answers of CouchDB and Banyan.

/** @import { Answer } from './servers.mjs' */

/**
 * The requests that Banyan answers differently, its status, and the words of docs/sync/couchdb.md that say so.
 *
 * @type {{ requests: RegExp, status: number, manual: string }[]}
 */
export const DIFFERENCES = [
  { requests: /^GET _(design_docs|local_docs|revs_limit)|^POST _missing_revs|filter=(x\/y|_view)/, status: 501, manual: 'answer 501' },
  { requests: /^\w+ (_index|_explain|\/_(active_tasks|membership|scheduler|node)|\/server\/_shards)/, status: 501, manual: 'answer 501' },
  { requests: /^COPY .*_local/, status: 501, manual: '`COPY` of `_local` documents' },
  { requests: /^POST _find .*"sort":\["n"\]/, status: 200, manual: '`sort` needs no index' },
  { requests: /"bookmark":"nil"/, status: 200, manual: 'The bookmark `nil`' },
  { requests: /local_seq=|^GET b\/photo \{"Range"/, status: 200, manual: '`local_seq`, `seq_interval` and the header `Range` have no effect' },
  { requests: /batch=ok/, status: 201, manual: '`batch=ok`' },
  { requests: /all_or_nothing/, status: 417, manual: '`all_or_nothing` gets 417' },
  { requests: /^GET (_all_docs|_changes)\?.*revs=true|^GET c\?(revs_info|conflicts|deleted_conflicts|meta)=true&rev=/, status: 200, manual: 'wherever a document is returned' },
  { requests: /^POST _all_docs \{"(keys":null|limit":null|limit":"2")\}/, status: 200, manual: '`null` counts as absent' },
  { requests: /"Destination":"_x"|style=other|_changes\?limit=(x|-1)|"v\.\.x"|^POST _bulk_get \{"docs":\[\{\},/, status: 400, manual: 'Invalid parameters get 400' },
  { requests: /^GET (_design%2F|a\+b$)/, status: 200, manual: 'In a path, `+` is a plus, and `_design%2Fx`' },
  { requests: /^GET kitchen\+2$/, status: 404, manual: 'In a path, `+` is a plus' },
  { requests: /filter=_selector \{"selector":\{"n":1\}\}/, status: 200, manual: 'Deletions pass every selector' },
  { requests: /"\$regex":"\^\.\$"/, status: 200, manual: '`$regex` matches characters' },
  { requests: /^PUT (h|_local\/c) /, status: 409, manual: 'must be current, also for `_local`' },
  { requests: /^PUT o \{"_rev"/, status: 201, manual: 'the `_rev` of its deletion' },
  { requests: /^PUT m /, status: 400, manual: 'a name occurs twice' },
  { requests: /^PUT n /, status: 201, manual: "the revision differs from CouchDB's" },
  { requests: /^POST _bulk_docs \{"docs":\[\{"_id":"_x"/, status: 201, manual: 'is refused by itself' },
]

/** Each server has its own. */
const OPAQUE = ['seq', 'last_seq', 'update_seq', 'instance_start_time', 'sizes']
/** They describe shards, files and indexes, or are extensions of Banyan. */
const OF_ONE_SERVER = ['cluster', 'disk_format_version', 'purge_seq', 'seeds', 'warning', 'bookmark', 'banyan_database']
/** Clients compare these reasons. Others are for people. */
const REASONS = ['missing', 'deleted', 'Document update conflict.', 'Database does not exist.']

/** @type {(name: string, value: any) => unknown} */
function normalize(name, value) {
  if (OF_ONE_SERVER.includes(name)) return undefined
  if (name === 'uuids') return value.map((/** @type {string} */ uuid) => /^[0-9a-f]{32}$/.test(uuid))
  if (OPAQUE.includes(name)) return 'opaque'
  if (name === 'offset' || name === 'pending') return value === null ? null : typeof value
  if (name === 'reason' && !REASONS.includes(value)) return 'text'
  // Branches have no defined order.
  const areBranches = Array.isArray(value) && (['changes', 'possible_ancestors'].includes(name) || value.some((one) => one?.ok?._rev))
  const rev = (/** @type {any} */ branch) => branch.rev ?? branch.missing ?? branch.ok?._rev ?? branch
  return areBranches ? [...value].sort((one, other) => rev(one).localeCompare(rev(other))) : value
}

/**
 * The parts of an answer that must be equal. A list or feed is also read as clients do that parse it line by line.
 *
 * @param {string} path
 * @param {Answer} answer
 */
export function comparable(path, { status, headers, text, json }) {
  const isList = status === 200 && /^_(changes|all_docs)/.test(path)
  const rows = isList ? text.split('\n').filter((line) => /^(data: )?\{"(seq|id|key|last_seq)"/.test(line)) : []
  const lines = rows.map((line) => {
    try {
      return JSON.parse(line.replace(/^data: |,?\s*$/g, ''))
    } catch {
      return line
    }
  })
  // CouchDB has a name for each mistake in a query.
  if (path === '_find' && status === 400) return { status }
  const type = headers.get('Content-Type')?.split(';')[0]
  return JSON.parse(JSON.stringify({ status, type, body: json ?? (isList ? undefined : text), lines }, normalize))
}
