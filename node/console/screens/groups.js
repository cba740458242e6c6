// Groups: shared subscriptions with their members.

import { get } from '../net/api.js'
import { h } from '../ui/dom.js'
import * as format from '../ui/format.js'
import { finder, heading, linkTo, livePages, table } from '../ui/page.js'
import { badge, empty } from '../ui/widgets.js'
import { connection } from './sessions.js'

/** Each comes with up to 100 members. */
const PAGE_GROUPS = 10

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
    ({ items }) => (items.length ? items.map(describe) : h('div', 'card', nothing())),
  )
  root.append(
    heading('Groups', 'Shared subscriptions: each message goes to one member of the group.'),
    finder('groups', 'Group or filter contains', contains),
    list,
  )
}

/** @param {Api['Group']} group */
function describe({ group, filter, members, member_count, waiting_messages, waiting_is_partial }) {
  const waiting = badge(waiting_messages ? 'warn' : 'good', `${format.atLeast(waiting_messages, waiting_is_partial)} waiting`)
  const count = [format.counted(member_count, 'member'), member_count > members.length && `, ${members.length} shown`]
  const title = h(
    'div',
    'heading',
    h('div', 'row', h('h2', '', group), h('span', 'mono muted', filter)),
    h('div', 'row', h('span', 'muted', count), waiting),
  )
  const rows = table(members, [
    ['Member', ({ client_id }) => linkTo('sessions', client_id), 'mono'],
    ['Connection', ({ node }) => connection(node)],
    ['QoS', ({ qos }) => qos, 'number'],
    ['Unacknowledged', ({ unacknowledged }) => format.number(unacknowledged), 'number'],
  ])
  return h('section', 'stack', title, rows)
}
