// The jobs that replicate a database with another server.

import { get, Problem, send } from '../net/api.js'
import { ask, confirm } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import { beside, checkbox, field } from '../ui/form.js'
import * as format from '../ui/format.js'
import { intro, live, table } from '../ui/page.js'
import { warningsOf } from '../ui/warnings.js'
import { badge, button, empty, facts, notify, WRITES } from '../ui/widgets.js'

const ADMIN = { ...WRITES, 'data-needs': 'admin' }
const TONES = /** @type {const} */ ({ running: 'good', waiting: 'warn', paused: 'plain', done: 'plain' })
const DIRECTIONS = { both: 'Both ways', push: 'Only send', pull: 'Only receive' }

/** @param {AbortSignal} signal */
export const jobs = (signal) => [
  intro(
    'A job replicates a database with CouchDB or another cluster.',
    button('New job', () => editJob(), { ...ADMIN, class: 'primary' }),
  ),
  warningsOf(signal, 'jobs'),
  live(signal, async () => {
    const { items } = await get('/v1/sync/jobs', {}, signal)
    return items.length
      ? items.map(describe)
      : h('div', 'card', empty('No jobs', 'Browsers with PouchDB need none: they connect to the database themselves.'))
  }),
]

/** @param {Api['FlowProgress']} flow */
const flowOf = ({ revisions, bytes, pending, behind_since }) => [
  `${format.counted(revisions, 'revision')}, ${format.bytes(bytes)}`,
  pending !== null && `; ${format.number(pending)} waiting`,
  behind_since && `; behind for ${format.age(behind_since)}`,
]

/** @param {Api['Job']} job */
function describe(job) {
  const { name } = job
  const remove = () => send('delete', '/v1/sync/jobs/{name}', { name })
  const actions = [
    button(job.paused ? 'Resume' : 'Pause', () => setPaused(name, !job.paused), ADMIN),
    button(
      'Run now',
      () => send('post', '/v1/sync/jobs/{name}/run', { name }).then(() => notify('good', `Started the job ${name}.`)),
      ADMIN,
    ),
    button('Edit', () => editJob(job), ADMIN),
    button(
      'Delete…',
      () => confirm(`Delete the job ${name}?`, 'The documents stay on both sides.', 'Delete', remove, `Deleted the job ${name}.`),
      ADMIN,
    ),
  ]
  return h(
    'div',
    'card stack',
    h('div', 'heading', h('div', 'row', h('h2', '', name), badge(TONES[job.state], job.state)), h('div', 'row', actions)),
    job.error && h('p', 'note warn', job.error),
    facts([
      ['Database', [job.database, job.filter && `, only ${job.filter}`]],
      ['Other side', job.remote],
      ['Runs at', job.node && `node ${job.node}`],
      ['Next try', job.next_try_at && format.time(job.next_try_at)],
      ['Sent', job.direction !== 'pull' && flowOf(job.push)],
      ['Received', job.direction !== 'push' && flowOf(job.pull)],
      ['Both sides equal', job.in_sync !== null && (job.in_sync ? 'yes' : 'no')],
    ]),
    table(
      [...job.push.refused, ...job.pull.refused],
      [
        ['Refused document', ({ id }) => id, 'mono'],
        ['Reason', ({ reason }) => reason],
      ],
    ),
  )
}

/** @type {(name: string, paused: boolean) => Promise<void>} */
async function setPaused(name, paused) {
  // A PUT replaces all settings but the secret.
  const { database, remote, proxy, direction, filter, continuous, user } = await get('/v1/sync/jobs/{name}', { name })
  const body = { database, remote, proxy, direction, filter, continuous, user, paused }
  await send('put', '/v1/sync/jobs/{name}', { name }, { body })
  notify('good', `${paused ? 'Paused' : 'Resumed'} the job ${name}.`)
}

/** @param {Api['Job']} [job] */
function editJob(job) {
  const secret = { type: 'password', autocomplete: 'new-password' }
  const fields = [
    beside(
      field('Name', 'name', job?.name, { required: true, readonly: Boolean(job) }),
      field('Database', 'database', job?.database, { required: true }),
    ),
    field('URL of the other database', 'remote', job?.remote, {
      required: true,
      hint: 'Such as https://other.example.org/couch/home',
    }),
    beside(
      field('Direction', 'direction', job?.direction ?? 'both', { options: DIRECTIONS }),
      field('Topic filter', 'filter', job?.filter, { hint: 'Optional; relative to the database.' }),
    ),
    beside(
      field('User there', 'user', job?.user),
      field('Password', 'password', '', secret),
      field('Or a token', 'token', '', secret),
    ),
    job && h('p', 'hint', 'The stored password or token stays, unless you change the URL or the user: then enter it again.'),
    checkbox('Keep running after it has caught up', 'continuous', job?.continuous ?? true),
    checkbox('Send plain HTTP through the proxy of the node, which can read it', 'proxy', job?.proxy),
  ]
  /** @param {import('../ui/form.js').Values} values */
  async function action({ name, database, remote, continuous, proxy, ...optional }) {
    const present = (await get('/v1/sync/jobs', {})).items.find((other) => other.name === name)
    if (!job && present) {
      throw new Problem({ field: 'name', detail: 'A job of this name exists. Choose another name, or edit that job.' })
    }
    const given = Object.fromEntries(Object.entries(optional).filter(([, value]) => value))
    await send(
      'put',
      '/v1/sync/jobs/{name}',
      { name },
      { body: { ...given, database, remote, continuous: Boolean(continuous), proxy: Boolean(proxy), paused: present?.paused } },
    )
    notify('good', `Saved the job ${name}.`)
  }
  ask(job ? `Edit the job ${job.name}` : 'New job', fields, 'Save', action, { isWide: true })
}
