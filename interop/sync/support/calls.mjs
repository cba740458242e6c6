// Documents and calls for `differential.mjs`. The calls run in this order.

import { withPhoto } from './pouch.mjs'

/**
 * `history` has one hex digit for each revision, newest first.
 *
 * @type {(_id: string, history: string, members?: object) => object}
 */
function revision(_id, history, members) {
  const ids = [...history].map((digit) => digit.repeat(32))
  return { _id, _rev: rev(history), _revisions: { start: ids.length, ids }, ...members }
}

/** @param {string} history */
const rev = (history) => `${history.length}-${history[0].repeat(32)}`

const PHOTO = withPhoto(Buffer.from([0, 255, 13, 10]))
const ODD_IDS = ['x/y', 'x//y', '/x', 'x/', '/', 'x+y', '#', 'x y', 'x?y=&z', 'x%', 'x%2By', 'x%252By', '%5Fx', 'x/_y', '$SYS', 'x\0y', 'x\ny', '"\\', 'ü💡', '_design/x/y']
const BODIES = [{}, { a: null, b: [1.5, -1e21, 5e-324], '': { _c: 'ü\0💡' } }, { $_type: 1, $$mqtt: 2, $x: 3 }, { $mqtt: { payload: '21.50' } }]

export const DOCUMENTS = [
  revision('_design/app', 'a', { language: 'javascript' }),
  revision('attic', 'cba', { watts: 40, tags: ['old', 'dim'], place: { floor: 2 } }),
  revision('bath', 'ba', { watts: 5 }),
  revision('bath', 'eda', { _deleted: true }),
  revision('bath', 'ca', { watts: 9, tags: ['led'] }),
  revision('cellar', 'ba', { _deleted: true, why: 'sold' }),
  revision('door', 'a', { watts: 60, ...PHOTO }),
  revision('empty', 'a'),
]

/** @typedef {[name: string, call: (database: any) => Promise<unknown>]} Call */

/** @type {(method: string, ...parameters: unknown[]) => Call} */
const call = (method, ...parameters) => [`${method} ${JSON.stringify(parameters)}`, (database) => database[method](...structuredClone(parameters))]

/**
 * Deletions are left out, since in Banyan they pass every selector.
 *
 * @type {(selector: object) => Call}
 */
const select = (selector) => [
  `selector ${JSON.stringify(selector)}`,
  async (database) => (await database.changes({ selector })).results.flatMap((/** @type {any} */ row) => (row.deleted ? [] : row.id)),
]

/**
 * For methods that take the current revision.
 *
 * @type {(id: string, method: string, ...parameters: unknown[]) => Call}
 */
const attachment = (id, method, name, ...parameters) => [
  `${method} ${id} ${name}`,
  async (database) => database[method](id, name, (await database.get(id))._rev, ...parameters),
]

const GET = [{}, { revs: true }, { revs_info: true }, { conflicts: true }, { attachments: true }, { open_revs: 'all' }, { rev: rev('ba') }]
const ALL_DOCS = [
  {}, { include_docs: true, conflicts: true }, { include_docs: true, attachments: true }, { descending: true }, { limit: 0 }, { skip: 1, limit: 2 },
  { startkey: 'b' }, { startkey: 'bath', endkey: 'door' }, { endkey: 'door', inclusive_end: false }, { startkey: 'b', endkey: 'b\ufff0' },
  { startkey: 'door', endkey: 'attic', descending: true, inclusive_end: false }, { startkey: '_design/', endkey: '_design0' }, { startkey: '' },
  { key: 'bath' }, { key: 'cellar' }, { keys: [] }, { keys: ['door', 'cellar', 'unknown', 'door'], include_docs: true },
  { keys: ['attic', 'bath', 'door'], descending: true, skip: 1, limit: 1 },
]
const CHANGES = [
  {}, { style: 'all_docs' }, { include_docs: true, conflicts: true }, { include_docs: true, attachments: true }, { limit: 2 }, { batch_size: 1 },
  { descending: true, limit: 3 }, { since: 'now' }, { doc_ids: ['door', 'cellar', 'unknown'] },
]
const SELECTORS = [
  { watts: 9 }, { watts: { $gt: 9, $lte: 60 } }, { watts: { $in: [5, 40] } }, { watts: { $exists: false } }, { watts: { $type: 'number' } },
  { watts: { $mod: [20, 0] } }, { 'place.floor': 2 }, { place: { floor: 2 } }, { tags: { $all: ['dim'] } }, { tags: { $size: 1 } },
  { tags: { $elemMatch: { $eq: 'led' } } }, { _id: { $regex: '^[ab]' } }, { $or: [{ watts: 9 }, { _id: 'empty' }] }, { $not: { _id: 'door' } },
]

/** @type {Call[]} */
export const CALLS = [
  ...['attic', 'bath', 'cellar', 'door', 'unknown'].flatMap((id) => GET.map((options) => call('get', id, options))),
  call('get', 'attic', { rev: rev('ba'), latest: true }),
  call('get', 'bath', { open_revs: [rev('ba'), rev('fa')], revs: true }),
  call('bulkGet', { docs: [{ id: 'bath', rev: rev('ba') }], revs: true }),
  call('bulkGet', { docs: [{ id: 'door', rev: rev('a') }], attachments: true }),
  call('revsDiff', { attic: [rev('cba'), rev('dcba')], cellar: [rev('ba')], unknown: [rev('a')] }),
  ...ALL_DOCS.map((options) => call('allDocs', options)),
  ...CHANGES.map((options) => call('changes', options)),
  ['changes since', async (database) => database.changes({ since: (await database.changes({ limit: 2 })).last_seq })],
  ['filter function', (database) => database.changes({ include_docs: true, filter: (/** @type {any} */ doc) => doc.watts > 10 })],
  ...SELECTORS.map(select),

  call('getAttachment', 'door', 'unknown'),
  ...['a/b ü+.txt', 'photo.jpg'].flatMap((name) => [attachment('door', 'putAttachment', name, 'aGk=', 'text/plain'), call('getAttachment', 'door', name)]),
  attachment('door', 'putAttachment', 'empty', Buffer.alloc(0), 'text/plain'),
  attachment('door', 'removeAttachment', 'photo.jpg'),
  call('get', 'door', { attachments: true }),
  call('put', { _id: 'stub', _attachments: { a: { stub: true, digest: 'md5-AAAAAAAAAAAAAAAAAAAAAA==', content_type: 'text/plain' } } }),

  call('put', { _id: 'attic' }),
  call('put', { _id: 'attic', _rev: rev('ba') }),
  call('put', { _id: 'attic', _rev: 'invalid' }),
  call('put', { _id: 'unknown', _rev: rev('a') }),
  call('put', { _id: 'cellar', watts: 1 }),
  call('remove', 'bath', rev('ca')),
  call('bulkDocs', [{ _id: 'twice' }, { _id: 'twice', n: 2 }, { _id: 'empty' }, { _id: 'attic', _rev: rev('cba'), _deleted: true }]),
  call('allDocs', { include_docs: true, conflicts: true }),

  call('put', { _id: '_local/a/b', n: 1 }),
  call('put', { _id: '_local/a/b', _rev: '0-1', n: 2 }),
  call('get', '_local/a/b'),
  call('remove', '_local/a/b', '0-2'),
  call('get', '_local/a/b'),

  ...BODIES.flatMap((body, n) => [call('put', { _id: `body-${n}`, ...body }), call('get', `body-${n}`)]),
  ...ODD_IDS.flatMap((_id) => [call('put', { _id, ...PHOTO }), call('get', _id), call('getAttachment', _id, 'photo.jpg')]),
  call('allDocs', { keys: ODD_IDS }),
  call('allDocs', { startkey: 'x/', endkey: 'x/\ufff0' }),
  call('changes', { doc_ids: ODD_IDS }),
]
