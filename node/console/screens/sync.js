// Sync: databases, and the conflicts of their documents. `jobs.js` has the jobs.

import { get, Problem, send } from '../net/api.js'
import { link } from '../net/link.js'
import { withLineEnds } from '../topics/payload.js'
import { ask, confirm } from '../ui/dialog.js'
import { h, render } from '../ui/dom.js'
import { beside, checkbox, field, lines } from '../ui/form.js'
import * as format from '../ui/format.js'
import { linesOf, parseJson } from '../ui/message.js'
import { heading, intro, linkTo, live, livePages, table, tabs } from '../ui/page.js'
import { sideBySide } from '../ui/versions.js'
import { warningsOf } from '../ui/warnings.js'
import { badge, button, empty, notify, WRITES } from '../ui/widgets.js'
import { jobs } from './jobs.js'

const ADMIN = { ...WRITES, 'data-needs': 'admin' }
const NEEDS = { Databases: 'admin', Jobs: 'monitor' }
const PAGE_CONFLICTS = 10
const STATES = { wins: 'current value', live: 'in conflict', lost: 'overwritten', deleted: 'deleted' }

/** @type {OpenScreen} */
export function open(root, { path }, signal) {
  const parts = { Databases: () => databases(signal), Jobs: () => jobs(signal), Conflicts: () => conflicts(signal) }
  root.append(
    heading('Sync', 'Replication of subtrees with PouchDB, CouchDB and other clusters.'),
    tabs('sync', path, parts, NEEDS),
  )
}

/** @param {AbortSignal} signal */
const databases = (signal) => [
  intro(
    'A database is a subtree whose topics are documents that others can replicate.',
    button('New database', () => editDatabase(), { ...ADMIN, class: 'primary' }),
  ),
  warningsOf(signal, 'databases'),
  live(signal, async () =>
    table(
      (await get('/v1/sync/databases', {}, signal)).items,
      [
        ['Database', ({ name }) => linkTo('topics', name)],
        ['URL for clients', ({ name }) => `${link.base}couch/${encodeURIComponent(name)}`, 'mono'],
        ['Documents', ({ documents }) => format.number(documents), 'number'],
        ['Deletions', ({ deletions }) => format.number(deletions), 'number'],
        ['Conflicts', ({ conflicts }) => conflicts && h('a', { href: '#/sync/conflicts' }, format.number(conflicts)), 'number'],
        ['Size', ({ bytes }) => format.bytes(bytes), 'number'],
        ['Actions', (database) => button('Edit', () => editDatabase(database), ADMIN), 'controls'],
      ],
      empty('No databases', 'Create one to keep a copy of a subtree in a browser, or at another site.'),
    ),
  ),
]

/** @param {Api['Database']} [database] */
function editDatabase(database) {
  const fields = [
    field('Topic', 'name', database?.name, {
      class: 'mono',
      required: true,
      readonly: Boolean(database),
      hint: 'The topics beneath it are the documents.',
    }),
    field('Skipped topics', 'skip', database?.skip.join('\n'), {
      rows: 2,
      hint: 'One filter on each line, such as home/+/debug. Matching topics lose their revisions, conflicts and attachments.',
    }),
    beside(
      field('Keep deletions, seconds', 'keep_deletions', database?.keep_deletions, {
        type: 'number',
        min: 0,
        hint: 'For clients that are offline. The default is one year.',
      }),
      field('Pace, seconds', 'pace', database?.pace, {
        type: 'number',
        min: 0,
        hint: 'Between revisions of a busy topic. The default is 120.',
      }),
    ),
    checkbox('Users share _local documents', 'shared_local', database?.shared_local),
  ]
  ask(database ? `Edit the database ${database.name}` : 'New database', fields, 'Save', async ({ name, skip, ...values }) => {
    if (!database && (await get('/v1/sync/databases', {})).items.some((other) => other.name === name)) {
      throw new Problem({ field: 'name', detail: 'This database exists. Edit it, or choose another topic.' })
    }
    const [keep_deletions, pace] = [values.keep_deletions, values.pace].map((text) => (text ? Number(text) : undefined))
    const shared_local = Boolean(values.shared_local)
    await send(
      'put',
      '/v1/sync/databases/{name}',
      { name },
      { body: { keep_deletions, pace, shared_local, skip: skip || database ? lines(skip) : undefined } },
    )
    notify('good', `Saved the database ${name}.`)
  })
}

/** @param {AbortSignal} signal */
const conflicts = (signal) => [
  intro('Documents that were changed in two places at once. Keep one version, or merge them.'),
  livePages(
    signal,
    (after) => get('/v1/sync/conflicts', { after, limit: PAGE_CONFLICTS, json: false }, signal),
    ({ items }) => (items.length ? items.map(conflictOf) : h('div', 'card', empty('No conflicts'))),
  ),
]

/** @param {Api['Branch']} branch */
const versionOf = (branch) => ({
  title: [
    badge(branch.state === 'wins' ? 'good' : 'plain', STATES[branch.state]),
    h('span', { class: 'mono', title: branch.rev }, branch.rev.slice(0, 12)),
  ],
  text: linesOf(branch),
})

/** @param {Api['Conflict']} conflict */
function conflictOf(conflict) {
  const { topic, branches } = conflict
  const versions = branches.map((branch) => {
    const keep = () =>
      confirm(
        `Keep ${branch.rev.slice(0, 12)} of ${topic}?`,
        'The other versions are discarded, also in every replica.',
        'Keep',
        () => resolve(conflict, { keep: branch.rev }, () => 'Cancel, and choose again.'),
      )
    return { ...versionOf(branch), action: button('Keep this one', keep, WRITES) }
  })
  const refusal =
    branches.some((branch) => branch.size || branch.payload_base64) &&
    'A version is binary or too large. Merge with “banyanctl sync resolve”.'
  const title = h(
    'div',
    'heading',
    h('h2', 'mono', linkTo('topics', topic)),
    button('Merge…', () => merge(conflict), { ...WRITES, 'data-refusal': refusal }),
  )
  return h('div', 'card stack', title, sideBySide(versions))
}

/** @param {Api['Conflict']} conflict */
function merge(conflict) {
  const base = () => conflict.branches.find(({ state }) => state !== 'deleted') ?? conflict.branches[0]
  const shown = base().payload ?? ''
  const versions = h('div', '', sideBySide(conflict.branches.map(versionOf)))
  const fields = [versions, field('Merged value', 'payload', shown, { rows: 6, required: true, autofocus: true })]
  /** @param {import('../ui/form.js').Values} values */
  async function action({ payload }) {
    if (parseJson(base().payload ?? '') instanceof Object && parseJson(payload) === undefined) {
      const detail = 'This is not JSON, unlike the document. Check its quotes, commas and brackets.'
      throw new Problem({ field: 'payload', detail })
    }
    await resolve(conflict, { keep: base().rev, payload: withLineEnds(payload, shown) }, (present) => {
      conflict = present
      render(versions, sideBySide(conflict.branches.map(versionOf)))
      return 'Check the versions above, and save again.'
    })
  }
  ask(`Merge ${conflict.topic}`, fields, 'Save', action, { isWide: true })
}

/**
 * Resolves a conflict, unless that would discard a version that the user has not seen. In that case `changed` returns advice.
 *
 * @type {(seen: Api['Conflict'], body: Api['Resolution'], changed: (present: Api['Conflict']) => string) => Promise<void>}
 */
async function resolve({ topic, branches }, body, changed) {
  const [present] = (await get('/v1/sync/conflicts', { filter: topic, json: false })).items
  if (!present) throw new Problem({ detail: 'Someone else has resolved this conflict meanwhile.' })
  // The values of a device that keeps writing replace each other anyway.
  /** @param {Api['Branch']} branch */
  const isSeen = ({ rev, made_by }) =>
    branches.some((seen) => seen.rev === rev || (made_by === 'value' && seen.made_by === 'value'))
  if (!present.branches.every(isSeen)) throw new Problem({ detail: `The document has changed meanwhile. ${changed(present)}` })
  await send('post', '/v1/sync/conflicts/{topic}', { topic }, { body })
  notify('good', `Resolved the conflict of ${topic}.`)
}
