// The requests that CouchDB and Banyan both get. Each group has a database of its own, and runs in order.

/**
 * Method and path after the database (after the server if it begins with `/`), the body, and headers.
 *
 * @typedef {[line: string, body?: unknown, headers?: Record<string, string>]} Request
 * @typedef {{ documents: object[], indexes?: string[][], requests: Request[] }} Group CouchDB needs `indexes` to sort.
 */

/** @param {unknown} value */
const json = (value) => encodeURIComponent(JSON.stringify(value))
/** @type {(generation: number, digit: string) => string} */
const rev = (generation, digit) => `${generation}-${digit.repeat(32)}`
/** @type {(_id: string, digits: string, members?: object) => object} */
const revision = (_id, digits, members) => ({ _id, _revisions: { start: digits.length, ids: [...digits].map((digit) => digit.repeat(32)) }, ...members })
/** Deletions pass every selector of Banyan. @param {object} selector */
const orDeleted = (selector) => ({ selector: { $or: [selector, { _deleted: true }] } })
const PHOTO = { photo: { content_type: 'image/png', data: btoa('pixels'), revpos: 1 } }

const DOCUMENTS = [
  revision('a', 'a', { n: 1 }),
  revision('b', 'ba', { n: 2, _attachments: PHOTO }),
  revision('c', 'ba', { n: 3 }),
  revision('c', 'ca', { n: 4 }),
  revision('c', 'da', { _deleted: true }),
  revision('d', 'ba', { _deleted: true, why: 'broken' }),
  revision('e', 'a'),
  revision('_design/x', 'a'),
]

/** Each is sent in the URL, and in the body. @type {Record<string, unknown>[]} */
const LIST_OPTIONS = [
  {},
  { include_docs: true },
  { include_docs: true, conflicts: true },
  { include_docs: true, attachments: true },
  { include_docs: true, att_encoding_info: true },
  { include_docs: true, revs: true, meta: true },
  { include_docs: false, conflicts: true },
  { limit: 2 },
  { limit: 0 },
  { skip: 2, limit: 2 },
  { skip: 100 },
  { descending: true },
  { descending: true, startkey: 'c', endkey: 'a' },
  { descending: true, startkey: 'c', endkey: 'a', inclusive_end: false },
  { startkey: 'b', endkey: 'c' },
  { start_key: 'b', end_key: 'c', inclusive_end: false },
  { startkey: 'c', endkey: 'b' },
  { startkey: 'b', endkey: 'c', descending: true },
  { startkey_docid: 'b' },
  { endkey_docid: 'b' },
  { start_key_doc_id: 'b', end_key_doc_id: 'c' },
  { startkey: 'a', startkey_docid: 'c' },
  { startkey: null },
  { startkey: 1 },
  { startkey: [] },
  { startkey: {} },
  { endkey: null },
  { endkey: 1 },
  { endkey: [] },
  { endkey: {} },
  { startkey: 'b', endkey: {} },
  { startkey: '', endkey: '\ufff0' },
  { key: 'b' },
  { key: 'd' },
  { key: 'b', inclusive_end: false },
  { key: 'b', endkey: 'c' },
  { startkey: 'a', key: 'b' },
  { keys: [] },
  { keys: ['e', 'd', 'z', 'a', 'a', '', '_x', 1, null, { a: 1 }], include_docs: true },
  { keys: ['a', 'b', 'c'], descending: true },
  { keys: ['a', 'z', 'b', 'c'], skip: 1, limit: 2 },
  { keys: ['a', 'b', 'c'], descending: true, skip: 1, limit: 1 },
  { keys: ['a'], startkey: 'a' },
  { keys: ['a', 'b'], startkey: 'a' },
  { keys: ['a', 'b'], key: 'a' },
  { keys: 'a' },
  { keys: null },
  { update_seq: true, limit: 1 },
  { sorted: false, limit: 1 },
  { limit: -1 },
  { limit: 1.5 },
  { limit: '2' },
  { limit: null },
  { include_docs: 'true', limit: 1 },
  { include_docs: 'yes' },
  { deleted: 'ok', stable: true, unknown: [1], limit: 1 },
]

/** @param {Record<string, unknown>} options */
const query = (options) =>
  Object.entries(options)
    .map(([name, value]) => `${name}=${typeof value === 'string' && !/^(start_?|end_?)?keys?$/.test(name) ? value : json(value)}`)
    .join('&')

/** Characters on both sides of `/`, and those that topics escape. */
const IDS = [
  ...['kitchen', 'kitchen 2', 'kitchen/lamp', 'kitchen/lamp/1', 'kitchen/', 'kitchen!', 'kitchen.', 'kitchen0', 'Kitchen'],
  ...['user', 'user-1', 'user/1', 'user/2', 'user/2-1', 'user/2/1', 'user0', 'user:1', '/', '//', ' ', 'é', '\ufff0', '😀'],
  ...['a+b', 'a#b', 'a$b', 'a%b', 'a%2Bb', 'a%252Bb', 'a%25', 'a%2', 'a&b', 'a,b', 'a\tb', 'a\u007fb', 'a~b', 'a\u0000', 'a'],
  ...['%5Fx', '%255Fx', '%', '^', '`', '_design/x', '_design/x/y', '%5Fdesign', '%5Fe'],
]

const VALUES = [
  ...[null, false, true, -1, 0, 1, 1.5, 7, '', '1', '10', '2', '_', '-', 'a', 'A', 'b', 'B', 'ab', 'a b', 'a\u00ad', 'a\t', 'aB', 'Zebra', 'e', 'é', 'e\u0301', 'f', 'ß', 'я', '中'],
  ...[[], ['a'], ['B'], ['a', 'B'], [1, 7], [[1, 7]], [{ x: 1 }, { y: 2 }], [{}], {}, { x: 1 }, { X: 1 }, { x: 'B' }, { x: null }, { x: { y: 1 } }, { x: 1, y: 2 }, { y: 2, x: 1 }],
]

const CONDITIONS = [
  ...['a', 'é', 1, null, [], {}, ['a'], { x: 1 }, { x: { y: 1 } }].flatMap((value) => [value, { $eq: value }, { $ne: value }]),
  ...['a', 'B', 'é', '1', 1, null, true, ['a'], { x: 1 }].flatMap((value) => ['$lt', '$lte', '$gt', '$gte'].map((name) => ({ [name]: value }))),
  ...[[], ['a'], ['é', 1], [['a']], [1, 7], [[1, 7]], [{ x: 1 }]].flatMap((values) => ['$in', '$nin', '$all'].map((name) => ({ [name]: values }))),
  ...[[], [{}], [1, 'a'], [{ $gt: 0 }, { $lt: 7 }], [{ $exists: false }, { $eq: 1 }], [{ x: 1 }]].flatMap((all) => ['$and', '$or', '$nor'].map((name) => ({ [name]: all }))),
  ...[{}, { $eq: 'a' }, { $gt: 'a' }, { x: 1 }, { $not: { x: 1 } }, { $not: { $eq: 1 } }, { x: { $exists: false } }, { $or: [] }].flatMap((inner) =>
    ['$elemMatch', '$allMatch', '$keyMapMatch'].map((name) => ({ [name]: inner })),
  ),
  ...['null', 'boolean', 'number', 'string', 'array', 'object', 'other'].map(($type) => ({ $type })),
  ...['^a', '(?i)^a', 'B$', '^.$', '^\\w+$', 'é'].map(($regex) => ({ $regex })),
  { $exists: true },
  { $exists: false },
  { $size: 0 },
  { $size: 2 },
  { $mod: [2, 1] },
  { $mod: [2, -1] },
  { $gt: 'a', $lt: 'f' },
  { $not: {} },
]

const SELECTORS = [
  ...CONDITIONS.flatMap((v) => [{ v }, { $not: { v } }]),
  ...['v.x', 'v.x.y', 'v.0', 'v.0.x', 'v.5', 'v.-1', 'w.x'].flatMap((path) => [{ [path]: 1 }, { [path]: { $exists: false } }, { [path]: { $exists: true } }, { $nor: [{ [path]: 1 }] }]),
  ...[{ $gt: 'B' }, { $lt: 'a' }, { $in: ['a', 'B'] }, { $regex: '^a' }].map((_id) => ({ _id })),
  ...['$and', '$or', '$nor'].flatMap((name) => [{ [name]: [] }, { $not: { [name]: [] } }, { [name]: [{}] }, { [name]: [{ v: 1 }, { w: 1 }] }, { [name]: [], v: 1 }]),
  {},
  { $not: {} },
  { $not: { $not: { v: 1 } } },
  { v: { $not: { $not: { $regex: '^a' } } } },
  { v: { $not: { $size: 1 } } },
  { _rev: { $gt: '1-' }, _deleted: { $exists: false }, v: 1 },
  { $eq: 1 },
  { '': 1 },
  { 'v..x': 1 },
  { v: { $near: 1 } },
  { v: { $in: 1 } },
  { v: { $size: -1 } },
  { v: { $exists: 1 } },
  { v: { $regex: '(' } },
  [],
]

/** @type {Record<string, Group>} */
export const GROUPS = {
  lists: {
    documents: DOCUMENTS,
    requests: [
      ...LIST_OPTIONS.map((options) => /** @type {Request} */ ([`GET _all_docs?${query(options)}`])),
      ...LIST_OPTIONS.map((options) => /** @type {Request} */ (['POST _all_docs', options])),
      ['POST _all_docs?limit=1', { limit: 2 }],
      ['POST _all_docs?include_docs=false&startkey="c"', { include_docs: true, start_key: 'b' }],
      ['POST _all_docs?keys=["a"]', { keys: ['b'] }],
      ['GET _all_docs?limit=1&limit=2'],
      ['GET _all_docs?startkey=a'],
      ['GET _all_docs?include_docs=True&limit=1'],
      ['POST _all_docs', []],
      ['POST _all_docs', '{'],
      ['POST _all_docs/queries', { queries: [{ keys: ['a'] }, { limit: 1, skip: 2, include_docs: true }] }],
      ['POST _all_docs/queries?limit=1', { queries: [{}, { limit: 2 }] }],
      ['GET _design_docs'],
      ['GET _local_docs'],
    ],
  },
  ids: {
    documents: IDS.map((id) => revision(id, 'a')),
    requests: [
      ['GET _all_docs'],
      ['GET _all_docs?descending=true'],
      ...[...IDS, '_', '_design/', '_design0', '_e', 'user/', 'a%2B', '%5'].flatMap((id) =>
        [{ startkey: `${id}\u0000` }, { startkey: id, endkey: `${id}\ufff0` }, { startkey: id, descending: true }, { endkey: id, inclusive_end: false }].map(
          (options) => /** @type {Request} */ ([`GET _all_docs?${query(options)}`]),
        ),
      ),
      ['GET _all_docs?startkey="user/"&endkey="user0"'],
      ['POST _all_docs', { keys: IDS }],
      ...IDS.map((id) => /** @type {Request} */ ([`GET ${encodeURIComponent(id)}`])),
      ['GET kitchen+2'],
      ['GET a+b'],
    ],
  },
  changes: {
    documents: DOCUMENTS,
    requests: [
      ...[
        ...['', 'since=0', 'since=now', 'limit=2', 'limit=0', 'descending=true', 'descending=true&limit=2', 'style=all_docs', 'style=main_only', 'style=other'],
        ...['include_docs=true', 'include_docs=true&conflicts=true', 'include_docs=true&attachments=true', 'include_docs=true&revs=true', 'include_docs=true&style=all_docs'],
        ...['feed=longpoll', 'feed=longpoll&since=now&timeout=1', 'feed=continuous&timeout=1', 'feed=continuous&limit=2&timeout=1', 'feed=eventsource&timeout=1', 'feed=other'],
        ...['filter=_design', 'filter=_doc_ids&doc_ids=["c","d","z"]', 'filter=_doc_ids', 'filter=_doc_ids&doc_ids="a"', 'doc_ids=["a"]', 'filter=_selector', 'filter='],
        ...['since=x', 'limit=x', 'limit=-1', 'seq_interval=2', 'heartbeat=true', 'last-event-id=now', 'filter=x/y', 'filter=_view&view=x/y'],
      ].map((text) => /** @type {Request} */ ([`GET _changes?${text}`])),
      ['POST _changes', {}],
      ['POST _changes?filter=_doc_ids', { doc_ids: ['c', 'a'] }],
      ['POST _changes?filter=_doc_ids', { doc_ids: [] }],
      ['POST _changes?filter=_doc_ids', { doc_ids: [1] }],
      ['POST _changes?filter=_doc_ids&doc_ids=["b"]', { doc_ids: ['a'] }],
      ['POST _changes', { doc_ids: ['a'] }],
      ['POST _changes', { selector: { n: 1 } }],
      ['POST _changes', { limit: 1, include_docs: true, since: 'now', style: 'all_docs' }],
      ['POST _changes', { filter: '_doc_ids', doc_ids: ['a'] }],
      ['POST _changes?filter=_selector', { selector: { n: 1 } }],
      ['POST _changes?filter=_selector', { selector: { _deleted: true } }],
      ['POST _changes?filter=_selector&style=all_docs', orDeleted({ n: 3 })],
      ['POST _changes?filter=_selector', orDeleted({ _conflicts: { $exists: true } })],
      ['POST _changes?filter=_selector', orDeleted({ _attachments: { $exists: true } })],
      ['POST _changes?filter=_selector&include_docs=true', { selector: {}, fields: ['_id', '_attachments.photo.length', 'n.x'] }],
    ],
  },
  selectors: {
    documents: [...VALUES.map((v, index) => revision(`${index}`, 'a', { v })), revision('a', 'a', { w: 1 }), revision('B', 'a'), revision('c', 'a')],
    requests: ['POST _changes?filter=_selector', 'POST _find'].flatMap((line) => SELECTORS.map((selector) => /** @type {Request} */ ([line, { selector, limit: 100 }]))),
  },
  find: {
    documents: DOCUMENTS,
    requests: [
      ...[
        ...[{}, { limit: 2 }, { limit: 0 }, { skip: 1, limit: 2 }, { skip: 9 }, { fields: ['_id', 'n'] }, { fields: [] }, { conflicts: true }],
        ...[[], ['_id'], [{ _id: 'desc' }], ['n'], [{ n: 'up' }], [{ _id: 'desc' }, 'n'], 'n'].map((sort) => ({ selector: { _id: { $gt: null } }, sort })),
        ...[{ bookmark: 'nil' }, { bookmark: null }, { bookmark: 'x' }, { use_index: 'x' }, { r: 1, update: false, stable: true }],
        ...[{ limit: -1 }, { limit: '1' }, { unknown: 1 }, { selector: undefined }, { selector: { _deleted: true } }],
        ...['b', { $gt: null }, { $gt: 'a', $lte: 'c' }, { $gt: 'c', $lt: 'a' }, { $ne: 'b' }, { $not: { $lt: 'c' } }].map((_id) => ({ selector: { _id } })),
        { selector: { $or: [{ _id: 'a' }, { n: 4 }] } },
        { selector: { _conflicts: { $exists: true } }, conflicts: true },
      ].map((options) => /** @type {Request} */ (['POST _find', { selector: {}, ...options }])),
      ['GET _find'],
      ['GET _index'],
      ['POST _explain', { selector: {} }],
    ],
  },
  sorted: {
    documents: [...VALUES.map((v, index) => revision(`${index + 10}`, 'a', { v, w: index % 3 })), revision('a', 'a')],
    indexes: [['v'], ['w', 'v']],
    requests: [['v'], [{ v: 'desc' }], ['w', 'v']].flatMap((sort) =>
      [{ limit: 100 }, { skip: 7, limit: 5 }].map((page) => /** @type {Request} */ (['POST _find', { selector: {}, fields: ['_id'], sort, ...page }])),
    ),
  },
  copies: {
    documents: DOCUMENTS,
    requests: [
      ...[
        ...['a f', 'a f', 'a d', `a e?rev=${rev(1, 'a')}`, `a c?rev=${rev(1, 'a')}`, 'a g%2Fh', 'a i/j', 'b k', `c?rev=${rev(2, 'b')} l`, '_design/x _design/y'],
        ...['z m', 'a http://localhost/a/b', 'a m?rev=x', 'b/photo m', 'a _local/a'],
      ].map((pair) => /** @type {Request} */ ([`COPY ${pair.split(' ')[0]}`, undefined, { Destination: pair.split(' ')[1] }])),
      ['COPY a'],
      ['GET k/photo'],
      ['GET _all_docs?include_docs=true'],
      ['COPY a', undefined, { Destination: '_x' }],
    ],
  },
  server: {
    documents: DOCUMENTS,
    requests: [
      ...[
        ...['_up', '_uuids', '_uuids?count=3', '_uuids?count=0', '_uuids?count=1001', '_uuids?count=x', 'server', 'none'],
        ...['_all_dbs?startkey="a"', '_all_dbs?startkey="d"&endkey="m"&skip=1', '_all_dbs?descending=true&limit=2', '_dbs_info?startkey="server"&limit=1'],
        ...['_active_tasks', '_membership', '_scheduler/jobs', '_node/_local/_config', 'server/_shards'],
      ].map((path) => /** @type {Request} */ ([`GET /${path}`])),
      ['HEAD /server'],
      ['PUT /_other'],
      ['POST /_uuids', {}],
      ['POST /_dbs_info', { keys: ['server', 'none'] }],
      ['POST /_dbs_info', { keys: Array(101).fill('server') }],
      ['POST /_dbs_info', {}],
      ['POST /_session', '{'],
      ['DELETE /_session'],
    ],
  },
  // The requests of Obsidian LiveSync besides PouchDB's replication, according to its source.
  livesync: {
    documents: [revision('notes/today.md', 'a', { type: 'plain', children: ['h:+1'] }), ...['h:+1', '0', 'x'].map((id) => revision(id, 'a', { type: 'leaf' }))],
    requests: [
      ['GET '],
      ...['_local/obsidian_livesync_sync_parameters', '_local/obsydian_livesync_milestone'].flatMap(
        (id) => /** @type {Request[]} */ ([[`GET ${id}`], [`PUT ${id}`, { _id: id }], [`PUT ${id}`, { _id: id, _rev: '0-1', n: 1 }], [`GET ${id}`]]),
      ),
      ['POST _find', { selector: { _id: { $lt: 'h:' }, type: 'leaf' } }],
      ['POST _find', { selector: { _id: { $gt: 'h;' }, type: 'leaf' } }],
      ['POST _changes?style=all_docs&filter=_selector', { selector: { type: { $ne: 'leaf' } } }],
      ['POST _all_docs?include_docs=true', { keys: ['h:+1', 'h:+2'] }],
      ['GET _changes?feed=normal&limit=1&include_docs=true&style=all_docs&conflicts=true&revs=true&since=0&heartbeat=30000'],
      ['DELETE '],
      ['PUT '],
      ['GET _local/obsidian_livesync_sync_parameters'],
    ],
  },
  reads: {
    documents: DOCUMENTS,
    requests: [
      ...[
        ...['a', 'b', 'd', 'z', '_x', '_design/x', '_design%2Fx', '_design/z', '_local/z', 'b/photo', 'b/other', 'd/photo', 'z/photo', `b/photo?rev=${rev(2, 'b')}`],
        ...['b?attachments=true', 'b?att_encoding_info=true', `b?atts_since=${json([rev(1, 'a')])}`, 'b?atts_since=[]', 'a?local_seq=true'],
        ...['revs', 'revs_info', 'conflicts', 'deleted_conflicts', 'meta'].flatMap((name) => [`c?${name}=true`, `c?${name}=true&rev=${rev(2, 'b')}`]),
        ...[rev(2, 'b'), rev(2, 'd'), rev(1, 'a'), rev(9, 'a'), 'x', `${rev(1, 'a')}&latest=true`].map((text) => `c?rev=${text}`),
        ...['c', 'd', 'z'].flatMap((id) => [`${id}?open_revs=all`, `${id}?revs=true&open_revs=${json([rev(2, 'b'), rev(9, 'a')])}`]),
        ...[`c?latest=true&open_revs=${json([rev(1, 'a')])}`, 'c?open_revs=x', `d?rev=${rev(2, 'b')}`],
      ].map((path) => /** @type {Request} */ ([`GET ${path}`])),
      ['HEAD a'],
      ['HEAD d'],
      ['HEAD b/photo'],
      ['GET a', undefined, { 'If-None-Match': `"${rev(1, 'a')}"` }],
      ['GET b/photo', undefined, { Range: 'bytes=1-2' }],
      ['POST _revs_diff', { a: [rev(1, 'a'), rev(2, 'b')], c: [rev(1, 'a'), rev(2, 'e'), rev(3, 'e')], e: [rev(1, 'a')], z: [rev(1, 'a')], y: [] }],
      ['POST _revs_diff', {}],
      ['POST _missing_revs', { a: [rev(1, 'a'), rev(2, 'b')] }],
      ...['', 'revs=true&attachments=true', 'latest=true'].map(
        (text) =>
          /** @type {Request} */ ([
            `POST _bulk_get?${text}`,
            { docs: [{ id: 'a' }, { id: 'b', rev: rev(2, 'b') }, { id: 'b', rev: rev(1, 'a') }, { id: 'c', rev: rev(2, 'b') }, { id: 'a', rev: rev(9, 'a') }, { id: 'z' }] },
          ]),
      ),
      ['POST _bulk_get', { docs: [{ id: 'c' }] }],
      ['POST _bulk_get', { docs: [{ id: 'd' }] }],
      ['POST _bulk_get', { docs: [{ id: 'b', rev: rev(2, 'b'), atts_since: [] }] }],
      ['POST _bulk_get?attachments=true', { docs: [{ id: 'b', rev: rev(2, 'b'), atts_since: [rev(1, 'a')] }] }],
      ['POST _bulk_get', { docs: [{ id: 'a' }], revs: true }],
      ['POST _bulk_get', { docs: [{ id: 'a', rev: 'x' }] }],
      ['POST _bulk_get', { docs: [{}, { id: 1 }, { id: '_x' }, { id: '' }, { id: 'a' }] }],
      ['POST _bulk_get', { docs: [] }],
      ['POST _bulk_get', {}],
      ['GET _bulk_docs'],
    ],
  },
  writes: {
    documents: DOCUMENTS,
    requests: [
      ['PUT f', { text: 'é😀', numbers: [1, 255, 256, -1, 1.5, 1e21, 2 ** 53], nested: { a: [{}, [], null, true] } }],
      ['PUT f', {}],
      ['PUT g', { _id: 'other' }],
      ['PUT h', { _rev: rev(1, 'a') }],
      ['PUT i', { _rev: 'x' }],
      ['PUT i', { _other: 1 }],
      ['PUT i', []],
      ['PUT i', '{"a":'],
      ['PUT i', '{"t":"cut \\ud83d"}'],
      ['PUT i', '{"t":[{"\\ude00":1}]}'],
      ['PUT i', '{"t":1e400}'],
      ['PUT i', `{"t":1${'0'.repeat(400)}.0}`],
      ['PUT j', '{"t":1e-400}'],
      ['PUT k', `{"t":1${'0'.repeat(30)}}`],
      ['PUT l', '{"t":"\\u0000\\uffff\\ufffe"}'],
      ['PUT m', '{"t":1,"t":2}'],
      ['PUT n', '{"t":{"u":1,"u":2}}'],
      ['PUT o', { _deleted: true }],
      ['PUT _x', {}],
      ['PUT p?batch=ok', {}],
      ['PUT a', { _rev: rev(1, 'a'), n: 5 }],
      ['PUT a', { _rev: rev(1, 'a'), n: 6 }],
      [`PUT e?rev=${rev(1, 'a')}`, { _rev: rev(1, 'b') }],
      ['PUT e', { n: 1 }, { 'If-Match': rev(1, 'a') }],
      ['PUT o', { _rev: '1-de715bf126efc93d225d9e3f8e8eb81a' }],
      ['PUT d', { n: 1 }],
      ['PUT q?new_edits=false', revision('q', 'cba')],
      ['PUT r?new_edits=false', {}],
      ['PUT r?new_edits=false', { _rev: rev(1, 'z') }],
      ['POST ', { _id: 's' }],
      ['POST ', { _id: 1 }],
      ['DELETE s'],
      ['DELETE z'],
      [`DELETE z?rev=${rev(1, 'a')}`],
      [`DELETE c?rev=${rev(2, 'c')}`],
      ['GET c?meta=true'],
      [`PUT b/other?rev=${rev(2, 'b')}`, 'bytes', { 'Content-Type': 'image/png' }],
      ['PUT t/photo', 'bytes', { 'Content-Type': 'image/png' }],
      ['PUT t/photo', 'bytes', { 'Content-Type': 'image/png' }],
      ['PUT u', { _attachments: { photo: { stub: true } } }],
      ['GET b'],
      ['PUT _local/a', { n: 1 }],
      ['PUT _local/a', { _rev: '0-1', n: 2 }],
      ['GET _local/a'],
      ['DELETE _local/a?rev=0-2'],
      ['GET _local/a'],
      ['PUT _local/b', '{"t":"\\ud83d"}'],
      ['PUT _local/c', {}],
      ['PUT _local/c', { n: 1 }],
      ['POST _bulk_docs', { docs: [{ _id: 'w' }, { _id: 'f' }, { _id: 'q', _rev: rev(3, 'c'), _deleted: true }] }],
      ['POST _bulk_docs', { docs: [revision('x', 'ba'), revision('x', 'ba')], new_edits: false }],
      ['POST _bulk_docs?new_edits=false', { docs: [{ _id: 'y' }] }],
      ['POST _bulk_docs', { docs: [{ _id: 'z' }], all_or_nothing: true }],
      ['POST _bulk_docs', { docs: [{ _id: '_x' }] }],
      ['POST _bulk_docs', { docs: [] }],
      ['POST _bulk_docs', {}],
      ['POST _ensure_full_commit', {}],
      ['POST _compact', {}],
      ['PUT '],
      ['GET _revs_limit'],
      ['DELETE '],
      ['GET a'],
    ],
  },
}
