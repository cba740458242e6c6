// Security: the mode, refusals, and the check of a right. `accounts.js` has users, roles and tokens.

import { get, send } from '../net/api.js'
import { link } from '../net/link.js'
import { ask } from '../ui/dialog.js'
import { h, render } from '../ui/dom.js'
import { field, form, submit } from '../ui/form.js'
import * as format from '../ui/format.js'
import { heading, intro, live, PAGE_ROWS, table, tabs } from '../ui/page.js'
import { badge, button, empty, facts, WRITES } from '../ui/widgets.js'
import { reportChange, roles, tokens, users } from './accounts.js'
import { quotas } from './quotas.js'

const MODES = {
  open: 'There are no users, so every client may do everything. The first administrator sets the mode to enforce.',
  observe: 'Every client may read and write all topics. Refusals lists what the rules would refuse. Leave it on for a day.',
  enforce: 'The rules apply. Clients without valid credentials have only the rights of the role everyone.',
}
const ACTIONS = { read: 'read', put: 'write a value to', delete: 'delete', event: 'publish an event to', join: 'join a group of' }

/** @type {OpenScreen} */
export function open(root, { path, query }, signal) {
  const parts = {
    Mode: () => live(signal, async () => modesOf(await get('/v1/security', {}, signal))),
    Users: () => users(query, signal),
    Roles: () => roles(signal),
    Tokens: () => tokens(signal),
    Quotas: () => quotas(signal),
    Refusals: () => [
      intro('Requests that the rules have refused in the last hour, or would refuse in the mode observe.'),
      live(signal, async () => refusalsOf(await get('/v1/security/refusals', {}, signal))),
    ],
    Check: check,
  }
  root.append(
    heading('Security', 'Users have roles, roles have access rules, and a token acts for a user.'),
    tabs('security', path, parts),
  )
}

/** @param {Api['SecurityStatus']} status */
function modesOf(status) {
  const modes = Object.entries(MODES).filter(([mode]) => mode !== 'open' || status.users === 0)
  const cards = modes.map(([mode, effect]) => {
    const isCurrent = mode === status.mode && !status.provisional
    const change =
      mode === 'enforce' && status.administrators.length === 0
        ? h('a', { href: format.href('security', 'users') }, 'Create an administrator')
        : button(`Set ${mode}…`, () => setMode(mode, effect), WRITES)
    const action = isCurrent ? badge(mode === 'enforce' ? 'good' : 'warn', 'current mode') : change
    return h(
      'div',
      `card stack${isCurrent ? ' current' : ''}`,
      h('div', 'heading', h('h2', '', mode), action),
      h('p', 'muted', effect),
    )
  })
  const counts = facts([
    ['Administrators', status.administrators.join(', ') || 'None yet. Create a user with the role admin and a password.'],
    ['Users', format.number(status.users)],
    ['Roles', format.number(status.roles)],
    ['Tokens', format.number(status.tokens)],
  ])
  const unchosen = 'No mode has been chosen, so every client may read and write all topics. Choose one.'
  return [status.provisional && h('p', 'note warn', unchosen), h('div', 'charts', cards), h('div', 'card', counts)]
}

/** @type {(mode: string, effect: string) => Promise<void>} */
async function setMode(mode, effect) {
  const consequences = mode === 'enforce' && [
    h('p', '', 'These requests of the last hour would have been refused:'),
    refusalsOf(await get('/v1/security/refusals', {})),
  ]
  const action = async () => reportChange(`The mode is ${mode}.`, await send('put', '/v1/security', {}, { body: { mode } }))
  ask(
    `Set the mode to ${mode}?`,
    [h('p', '', effect), consequences],
    submit(`Set ${mode}`, { ...WRITES, class: 'danger' }),
    action,
    { isWide: mode === 'enforce' },
  )
}

/** @param {Api['Refusals']} refusals */
const refusalsOf = ({ items, silent }) => [
  silent.length > 0 && h('p', 'note warn', `The list lacks the refusals of nodes that did not answer: ${silent.join(', ')}.`),
  table(
    items.toSorted((a, b) => b.last - a.last).slice(0, PAGE_ROWS),
    [
      [
        'Client',
        ({ user, client, address }) => [user ?? 'anonymous', h('div', 'hint', [client, address].filter(Boolean).join(' at '))],
      ],
      ['Request', ({ action, topic }) => `${action} ${topic ?? ''}`, 'mono'],
      ['Reason', ({ reason }) => reason],
      ['Times', ({ count }) => format.number(count), 'number'],
      ['Last', ({ last }) => format.relative(last), 'number'],
    ],
    empty('No refusals in the last hour'),
  ),
  items.length > PAGE_ROWS &&
    h('p', 'muted', `These are the latest ${PAGE_ROWS}. “banyanctl security refusals” lists all ${format.number(items.length)}.`),
]

function check() {
  const result = h('div', { role: 'status' })
  const fields = [
    field('User', 'user', link.me?.user, { placeholder: 'anonymous' }),
    field('Action', 'action', 'read', { options: ACTIONS }),
    field('Topic', 'topic', '', { class: 'mono', required: true }),
    field('Client identifier', 'client_id', '', { placeholder: 'for rules with %c' }),
  ]
  const question = form('inline', fields, submit('Check'), async ({ user, action, topic, client_id }) => {
    render(result)
    const body = { action, topic, user: user || undefined, client_id: client_id || undefined }
    const { allowed, rule, role, note } = await send('post', '/v1/security/check', {}, { body, isIdempotent: true })
    const reason = rule
      ? ['The rule ', h('span', 'mono', rule), role && ` of the role ${role}`, ' decides.']
      : 'No rule permits it.'
    render(
      result,
      h(
        'div',
        'card row',
        allowed ? badge('good', 'allowed') : badge('bad', 'refused'),
        h('span', '', reason, note && ` Note: ${note}.`),
      ),
    )
  })
  return [
    intro('May this user do this? The answer is that of the mode enforce, and names the rule that decides.'),
    question,
    result,
  ]
}
