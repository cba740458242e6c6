// Groups: shared subscriptions with their workers and their oldest messages.

import { get, Problem, send } from '../net/api.js'
import { confirm } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import { field, form, submit } from '../ui/form.js'
import * as format from '../ui/format.js'
import { heading, livePages, sessionLink, table } from '../ui/page.js'
import { warningsOf } from '../ui/warnings.js'
import { badge, button, empty, facts, notify, WRITES } from '../ui/widgets.js'
import { countFacts } from './counts.js'
import { newPolicyButton, policyTable } from './policies.js'
import { connection } from './sessions.js'

/** @typedef {import('./counts.js').Letters} Letters */

/** Each comes with up to 100 workers. */
const PAGE_GROUPS = 10

/** @type {OpenScreen} */
export function open(root, { query }, signal) {
  const [contains, tenant] = ['contains', 'tenant'].map((name) => query.get(name) || undefined)
  const nothing = () =>
    contains
      ? empty(`No group or filter contains “${contains}”`)
      : empty('No groups', 'Clients form a group by subscribing to $share/GROUP/FILTER.')
  const list = livePages(
    signal,
    async (cursor) => {
      const page = await get('/v1/groups', { contains, tenant, cursor, limit: PAGE_GROUPS }, signal)
      const groups = page.items.map(async (item) => describe(item, await lettersOf(item, signal)))
      return { ...page, groups: await Promise.all(groups) }
    },
    (page) => [page.groups.length ? page.groups : h('div', 'card', nothing()), policyTable(page)],
  )
  const fields = [field('Group or filter contains', 'contains', contains), field('Tenant', 'tenant', tenant)]
  root.append(
    heading('Groups', 'Shared subscriptions: each message goes to one worker of the group.', newPolicyButton()),
    warningsOf(signal, 'policies'),
    form('inline', fields, submit('Find', { class: null }), (values) => location.assign(format.href('groups', '', values))),
    list,
  )
}

/**
 * The list of groups lacks the number of stored dead letters.
 *
 * @type {(group: Api['Group'], signal: AbortSignal) => Promise<Letters | undefined>}
 */
async function lettersOf({ group: name, tenant: own }, signal) {
  const tenant = own ?? undefined
  const named = await get('/v1/groups/{name}', { name, tenant }, signal).catch((error) => {
    // The group has just ended, or browsers cannot send its name.
    if (!(error instanceof Problem) || (error.body.status ?? 404) !== 404) throw error
  })
  if (!named) return undefined
  return {
    owner: `the group ${name}`,
    topic: named.dead_letters,
    count: named.stored_letters ?? 0,
    needs: 'operate',
    retry: (unchanged_since) => send('post', '/v1/groups/{name}/retry', { name, tenant, unchanged_since }),
  }
}

/** @type {(group: Api['Group'], letters?: Letters) => HTMLElement} */
function describe(item, letters) {
  const { group, tenant, filter, members, member_count, waiting_messages, waiting_is_partial, oldest, ends_in_s, ...order } = item
  const waiting = badge(waiting_messages ? 'warn' : 'good', `${format.atLeast(waiting_messages, waiting_is_partial)} waiting`)
  const count = [format.counted(member_count, 'worker'), member_count > members.length && `, ${members.length} shown`]
  const title = h(
    'div',
    'heading',
    h('div', 'row', h('h2', '', group), tenant && badge('plain', tenant), h('span', 'mono muted', filter)),
    h('div', 'row', h('span', 'muted', count), order.handing_over && badge('warn', 'keys are moving'), waiting),
  )
  const rows = table(members, [
    ['Worker', ({ client_id }) => sessionLink(client_id, tenant), 'mono'],
    [
      'Connection',
      ({ node, client_id }) => [connection(node), client_id === order.waits_for && badge('warn', 'all wait for it')],
    ],
    ['QoS', ({ qos }) => qos, 'number'],
    ['Unacknowledged', ({ unacknowledged }) => format.number(unacknowledged), 'number'],
  ])
  const ending =
    typeof ends_in_s === 'number' &&
    h('p', 'note warn', `Unless a worker joins, the group ends in ${format.seconds(ends_in_s)} and drops its waiting messages.`)
  const counts = h('div', 'card', facts(countFacts(item.counts, format.atLeast(waiting_messages, waiting_is_partial), letters)))
  return h('section', 'stack', title, ending, counts, oldest && message(group, tenant ?? undefined, oldest), rows)
}

/** @type {(name: string, tenant: string | undefined, oldest: Api['OldestMessage']) => HTMLElement} */
function message(name, tenant, { cursor, topic, age_s, holder, deliveries, retry_in_s }) {
  const effect = 'It becomes a dead letter. A worker that has it is disconnected.'
  const skip = async () => {
    const { dead_letter } = await send('post', '/v1/groups/{name}/skip', { name, tenant, cursor })
    notify('good', dead_letter ? `The dead letter is ${dead_letter}.` : 'The message of a removed tenant is dropped.')
  }
  const question = () => confirm(`Skip the message ${cursor}?`, effect, 'Skip message', skip)
  const waits = typeof retry_in_s === 'number' ? `pauses for ${format.seconds(retry_in_s)}` : 'waits for a worker'
  const details = facts([
    ['Oldest message', h('span', 'mono', topic ?? cursor)],
    ['Age', format.seconds(age_s)],
    ['Deliveries', format.number(deliveries)],
    ['Holder', holder ? sessionLink(holder, tenant) : `none; it ${waits}`],
  ])
  return h('div', 'card heading', details, deliveries > 0 && button('Skip…', question, { ...WRITES, 'data-needs': 'operate' }))
}
