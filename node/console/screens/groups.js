// Groups: shared subscriptions with their members, their oldest messages and their policies.

import { get, send } from '../net/api.js'
import { ask, confirm } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import { beside, field } from '../ui/form.js'
import * as format from '../ui/format.js'
import { finder, heading, linkTo, livePages, section, table } from '../ui/page.js'
import { badge, button, empty, facts, notify, WRITES } from '../ui/widgets.js'
import { connection } from './sessions.js'

/** Each comes with up to 100 members. */
const PAGE_GROUPS = 10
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
    (cursor) => get('/v1/groups', { contains, cursor, limit: PAGE_GROUPS }, signal),
    ({ items, policies }) => [
      items.length ? items.map(describe) : h('div', 'card', nothing()),
      policies && policyTable(policies),
    ],
  )
  const create = button('New policy', () => edit(), ADMIN)
  root.append(
    heading('Groups', 'Shared subscriptions: each message goes to one member of the group.', create),
    finder('groups', 'Group or filter contains', contains),
    list,
  )
}

/** @param {Api['Group']} group */
function describe({ group, filter, members, member_count, waiting_messages, waiting_is_partial, oldest, ...order }) {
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
  return h('section', 'stack', title, oldest && message(group, oldest), rows)
}

/** @type {(name: string, oldest: Api['OldestMessage']) => HTMLElement} */
function message(name, { cursor, topic, age_s, holder, deliveries, retry_in_s }) {
  const effect = 'It becomes a dead letter, and no member gets it again. A member that has it is disconnected.'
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
    confirm(`Delete the policy of ${name}?`, 'Its members and messages stay.', 'Delete', () =>
      send('delete', '/v1/groups/{name}/policy', { name }),
    )
  const rows = table(Object.entries(policies), [
    ['Group', ([name]) => name, 'mono'],
    ['Key levels', ([, policy]) => policy.key_levels, 'number'],
    ['Ack timeout', ([, policy]) => policy.ack_timeout_s && format.seconds(policy.ack_timeout_s), 'number'],
    ['Deliveries at most', ([, policy]) => policy.max_deliveries, 'number'],
    ['Dead letters', ([name, policy]) => `${policy.dead_letters ?? 'dead-letters'}/${name}/#`, 'mono'],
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
    field('Topic of dead letters', 'dead_letters', policy?.dead_letters, { placeholder: 'dead-letters' }),
  ]
  ask(former ? `Edit the policy of ${former}` : 'New policy', fields, 'Save', async ({ name, dead_letters, ...texts }) => {
    const numbers = Object.entries(texts).flatMap(([setting, text]) => (text ? [[setting, Number(text)]] : []))
    const body = { ...Object.fromEntries(numbers), dead_letters: dead_letters || undefined }
    await send('put', '/v1/groups/{name}/policy', { name }, { body })
    notify('good', `Saved the policy of ${name}.`)
  })
}
