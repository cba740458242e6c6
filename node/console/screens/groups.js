// Groups: shared subscriptions with their members, their oldest messages and their policies.

import { get, Problem, send } from '../net/api.js'
import { ask, confirm } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import { beside, field } from '../ui/form.js'
import * as format from '../ui/format.js'
import { finder, heading, linkTo, livePages, section, table } from '../ui/page.js'
import { badge, button, empty, facts, notify, WRITES } from '../ui/widgets.js'
import { countFacts, LETTERS_FIELD, lettersLink } from './counts.js'
import { connection } from './sessions.js'

/** @typedef {import('./counts.js').Letters} Letters */

/** Each comes with up to 100 members. */
const PAGE_GROUPS = 10
/** The idle timeout unless a policy has its own. */
const IDLE_TIMEOUT_S = 86_400
const ADMIN = { ...WRITES, 'data-needs': 'admin' }
const NUMBER = { type: 'number', min: 1 }

/** @type {OpenScreen} */
export function open(root, { query }, signal) {
  const contains = query.get('contains') || undefined
  const nothing = () =>
    contains
      ? empty(`No group or filter contains “${contains}”`)
      : empty('No groups', 'Clients form a group by subscribing to $share/GROUP/FILTER.')
  const list = livePages(
    signal,
    async (cursor) => {
      const page = await get('/v1/groups', { contains, cursor, limit: PAGE_GROUPS }, signal)
      const names = [...new Set(page.items.map(({ group }) => group))]
      const letters = await Promise.all(names.map((name) => lettersOf(name, signal)))
      return { ...page, groups: page.items.map((item) => describe(item, letters[names.indexOf(item.group)])) }
    },
    ({ groups, policies }) => [groups.length ? groups : h('div', 'card', nothing()), policies && policyTable(policies)],
  )
  const create = button('New policy', () => edit(), ADMIN)
  root.append(
    heading('Groups', 'Shared subscriptions: each message goes to one member of the group.', create),
    finder('groups', 'Group or filter contains', contains),
    list,
  )
}

/**
 * The list of groups lacks the number of stored dead letters.
 *
 * @type {(name: string, signal: AbortSignal) => Promise<Letters | undefined>}
 */
async function lettersOf(name, signal) {
  const named = await get('/v1/groups/{name}', { name }, signal).catch((error) => {
    // The group has just ended, or browsers cannot send its name.
    if (!(error instanceof Problem) || (error.body.status ?? 404) !== 404) throw error
  })
  if (!named) return undefined
  return {
    owner: `the group ${name}`,
    topic: named.dead_letters,
    count: named.stored_letters ?? 0,
    needs: 'operate',
    retry: (unchanged_since) => send('post', '/v1/groups/{name}/retry', { name, unchanged_since }),
  }
}

/** @type {(group: Api['Group'], letters?: Letters) => HTMLElement} */
function describe(item, letters) {
  const { group, filter, members, member_count, waiting_messages, waiting_is_partial, oldest, ends_in_s, ...order } = item
  const waiting = badge(waiting_messages ? 'warn' : 'good', `${format.atLeast(waiting_messages, waiting_is_partial)} waiting`)
  const count = [format.counted(member_count, 'member'), member_count > members.length && `, ${members.length} shown`]
  const title = h(
    'div',
    'heading',
    h('div', 'row', h('h2', '', group), h('span', 'mono muted', filter)),
    h('div', 'row', h('span', 'muted', count), order.handing_over && badge('warn', 'keys are moving'), waiting),
  )
  const rows = table(members, [
    ['Member', ({ client_id }) => linkTo('sessions', client_id), 'mono'],
    [
      'Connection',
      ({ node, client_id }) => [connection(node), client_id === order.waits_for && badge('warn', 'all wait for it')],
    ],
    ['QoS', ({ qos }) => qos, 'number'],
    ['Unacknowledged', ({ unacknowledged }) => format.number(unacknowledged), 'number'],
  ])
  const ending =
    typeof ends_in_s === 'number' &&
    h('p', 'note warn', `Unless a member joins, the group ends in ${format.seconds(ends_in_s)} and drops its waiting messages.`)
  const counts = h('div', 'card', facts(countFacts(item.counts, format.atLeast(waiting_messages, waiting_is_partial), letters)))
  return h('section', 'stack', title, ending, counts, oldest && message(group, oldest), rows)
}

/** @type {(name: string, oldest: Api['OldestMessage']) => HTMLElement} */
function message(name, { cursor, topic, age_s, holder, deliveries, retry_in_s }) {
  const effect = 'It becomes a dead letter. A member that has it is disconnected.'
  const skip = async () => {
    const { dead_letter } = await send('post', '/v1/groups/{name}/skip', { name, cursor })
    notify('good', `The dead letter is ${dead_letter}.`)
  }
  const question = () => confirm(`Skip the message ${cursor}?`, effect, 'Skip message', skip)
  const waits = typeof retry_in_s === 'number' ? `pauses for ${format.seconds(retry_in_s)}` : 'waits for a member'
  const details = facts([
    ['Oldest message', h('span', 'mono', topic ?? cursor)],
    ['Age', format.seconds(age_s)],
    ['Deliveries', format.number(deliveries)],
    ['Holder', holder ? linkTo('sessions', holder) : `none; it ${waits}`],
  ])
  return h('div', 'card heading', details, deliveries > 0 && button('Skip…', question, { ...WRITES, 'data-needs': 'operate' }))
}

/** @param {Record<string, Api['GroupPolicy']>} policies */
function policyTable(policies) {
  /** @param {string} name */
  const remove = (name) =>
    confirm(
      `Delete the policy of ${name}?`,
      'A group with members keeps its messages. One without members ends, and drops them.',
      'Delete',
      () => send('delete', '/v1/groups/{name}/policy', { name }),
    )
  const rows = table(Object.entries(policies), [
    ['Group', ([name]) => name, 'mono'],
    ['Key levels', ([, policy]) => policy.key_levels, 'number'],
    ['Ack timeout', ([, policy]) => policy.ack_timeout_s && format.seconds(policy.ack_timeout_s), 'number'],
    ['Deliveries at most', ([, policy]) => policy.max_deliveries, 'number'],
    ['Idle timeout', ([, policy]) => format.seconds(policy.idle_timeout_s ?? IDLE_TIMEOUT_S), 'number'],
    ['Dead letters', ([name, policy]) => lettersLink(`${policy.dead_letters ?? 'dead-letters'}/${name}`)],
    [
      'Actions',
      ([name, policy]) => [button('Edit', () => edit(name, policy), ADMIN), button('Delete…', () => remove(name), ADMIN)],
      'controls',
    ],
  ])
  return section('Policies', rows)
}

/** @type {(former?: string, policy?: Api['GroupPolicy']) => void} */
function edit(former, policy) {
  const fields = [
    field('Group', 'name', former, { required: true, readonly: Boolean(former) }),
    field('Key levels', 'key_levels', policy?.key_levels, {
      ...NUMBER,
      placeholder: 'no order',
      hint: 'Messages whose topics begin with the same levels keep their order. 32 stands for the whole topic.',
    }),
    beside(
      field('Ack timeout, seconds', 'ack_timeout_s', policy?.ack_timeout_s, { ...NUMBER, placeholder: 'none; with a key 60' }),
      field('Deliveries at most', 'max_deliveries', policy?.max_deliveries, { ...NUMBER, placeholder: 'no limit' }),
    ),
    field('Idle timeout, seconds', 'idle_timeout_s', policy?.idle_timeout_s, {
      ...NUMBER,
      min: 0,
      placeholder: `${IDLE_TIMEOUT_S}`,
      hint: 'Messages wait for this long after the last member has left. 0 ends the group at once.',
    }),
    field('Topic of dead letters', 'dead_letters', policy?.dead_letters, LETTERS_FIELD),
  ]
  ask(former ? `Edit the policy of ${former}` : 'New policy', fields, 'Save', async ({ name, dead_letters, ...texts }) => {
    if (!former && Object.hasOwn((await get('/v1/groups', { limit: 1 })).policies ?? {}, name))
      throw new Problem({ field: 'name', detail: 'This group has a policy. Choose another group, or edit that policy.' })
    const numbers = Object.entries(texts).map(([setting, text]) => [setting, text ? Number(text) : undefined])
    // A PUT replaces the policy, including the settings that this form lacks.
    const body = { ...policy, ...Object.fromEntries(numbers), dead_letters: dead_letters || undefined }
    await send('put', '/v1/groups/{name}/policy', { name }, { body })
    notify('good', `Saved the policy of ${name}.`)
  })
}
