// Users, roles and tokens.

import { get, guardOf, send } from '../net/api.js'
import { link, on } from '../net/link.js'
import { pagesBy } from '../net/lists.js'
import { ask, confirm, inform, outlast } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import { beside, checkbox, field, form, lines, pairs, submit } from '../ui/form.js'
import * as format from '../ui/format.js'
import { code } from '../ui/message.js'
import { intro, livePages, PAGE_ROWS, table, tenantOf } from '../ui/page.js'
import { badge, button, copyText, empty, notify, WRITES } from '../ui/widgets.js'

/** @import { Values } from '../ui/form.js' */
/** @typedef {Pick<Api['UserSettings'], 'client_ids' | 'networks'>} Limits */

const CREATE = { ...WRITES, class: 'primary', 'data-needs': 'admin' }
const LIMIT = { type: 'number', min: 1, placeholder: 'no limit' }
const RULES_HINT = 'One on each line, such as “allow read,write plant/#”, “allow join jobs/#” or “deny put plant/+/limits”.'
/** The most users that a node returns at a time. */
const USERS_PER_REQUEST = 1000
/** After a search, changes by others are ignored for this long for each request that the search took; ms. */
const REST_PER_REQUEST_MS = 1000
const LIFETIMES = { 3600: '1 hour', 86400: '1 day', 2592000: '30 days', 31536000: '1 year', '': 'Never' }

/** @type {(done: string, answer: Partial<Api['SecurityChanged']>) => void} */
export function reportChange(done, { warnings, pending }) {
  notify('good', done)
  for (const warning of warnings ?? []) notify('bad', warning)
  if (pending?.length)
    notify('bad', `These nodes have not confirmed the change, and may still use the former rules: ${pending.join(', ')}.`)
}

/** @type {(thing: string, effect: string, remove: () => Promise<Api['SecurityChanged']>) => HTMLElement} */
const deleteButton = (thing, effect, remove) =>
  button(
    'Delete…',
    () => confirm(`Delete ${thing}?`, effect, 'Delete', async () => reportChange(`Deleted ${thing}.`, await remove())),
    WRITES,
  )

/** @type {(warnings?: string[]) => Content} */
const warningLines = (warnings = []) => warnings.map((warning) => h('div', 'error', warning))

/** @type {(owner: { rules: string[], warnings?: string[] }) => Content} */
const rulesOf = ({ rules, warnings }) => [
  rules.length ? rules.map((rule) => h('div', 'mono', rule)) : h('span', 'muted', 'no rules'),
  warningLines(warnings),
]

/** @type {(user: Api['User']) => Content} */
function attributesOf({ attributes }) {
  const shown = Object.entries(attributes).map((pair) => h('div', '', pair.join('=')))
  return shown.length ? shown : null
}

/** @type {(limits?: Limits) => HTMLElement} */
const limitFields = (limits) =>
  beside(
    field('Client identifiers', 'client_ids', limits?.client_ids?.join('\n'), {
      rows: 2,
      hint: 'One on each line; may end in *.',
    }),
    field('Networks', 'networks', limits?.networks?.join('\n'), { rows: 2, hint: 'One on each line: 10.0.0.0/8' }),
  )

/** @type {(values: Values, former?: Limits) => Limits} */
function limitsOf(values, former) {
  // An empty field means no limit. An empty list permits nothing, and must not become that.
  /** @param {keyof Limits} name */
  const limit = (name) => (values[name].trim() || former?.[name]?.length === 0 ? lines(values[name]) : null)
  return { client_ids: limit('client_ids'), networks: limit('networks') }
}

/** @type {(user: Api['User'], criteria: Values) => boolean} */
function meets({ name, roles, attributes, tenant }, criteria) {
  /** @param {[string, string]} pair */
  const isWanted = (pair) => [...pair, pair.join('=')].includes(criteria.attribute)
  return (
    name.toLowerCase().includes(criteria.contains.toLowerCase()) &&
    (!criteria.role || criteria.role === 'everyone' || roles.includes(criteria.role)) &&
    (!criteria.attribute || Object.entries(attributes).some(isWanted)) &&
    (!criteria.tenant || tenant === criteria.tenant)
  )
}

/**
 * Returns a reader for the pages of the users that meet `criteria`. Nodes cannot search, so it reads all users, and reads them
 * again only after a change.
 *
 * @param {Values} criteria
 * @param {AbortSignal} signal
 */
function searchUsers(criteria, signal) {
  /** @type {(limit: number, cursor?: string) => Promise<Api['UserPage']>} */
  const read = (limit, cursor) => get('/v1/security/users', { limit, cursor }, signal)
  async function search() {
    /** @type {Api['User'][]} */
    const matches = []
    let [total, revision] = [0, 0]
    for await (const page of pagesBy((cursor) => read(USERS_PER_REQUEST, cursor))) {
      if (page.isFirst) [matches.length, total, revision] = [0, 0, page.revision]
      matches.push(...page.items.filter((user) => meets(user, criteria)))
      total += page.items.length
    }
    restsUntil = performance.now() + (total / USERS_PER_REQUEST) * REST_PER_REQUEST_MS
    return { matches, total, revision }
  }
  /** @type {Awaited<ReturnType<typeof search>> | undefined} */
  let found
  let restsUntil = 0
  on('written', () => (restsUntil = 0), signal)

  return async (cursor = '0') => {
    if (!found || (performance.now() > restsUntil && (await read(1)).revision !== found.revision)) found = await search()
    const { matches, total } = found
    const end = Number(cursor) + PAGE_ROWS
    const summary = `${format.number(matches.length)} of ${format.counted(total, 'user')}`
    return { items: matches.slice(Number(cursor), end), next: end < matches.length ? String(end) : null, summary }
  }
}

/** @type {(query: URLSearchParams, signal: AbortSignal) => Content} */
export function users(query, signal) {
  const criteria = Object.fromEntries(
    ['contains', 'role', 'attribute', 'tenant'].map((name) => [name, query.get(name)?.trim() ?? '']),
  )
  const isSearch = Object.values(criteria).some(Boolean)
  /** @param {Api['User']} user */
  const actions = (user) => [
    button('Edit', () => editUser(user), WRITES),
    deleteButton(`the user ${user.name}`, 'Its tokens end, and its clients are disconnected.', () =>
      send('delete', '/v1/security/users/{name}', { name: user.name }),
    ),
  ]
  /** @param {{ items: Api['User'][], next?: string | null, summary?: string }} page */
  const show = ({ items, summary }) => [
    summary && h('p', { class: 'muted', role: 'status' }, summary),
    table(
      items,
      [
        ['User', ({ name, tenant }) => [h('strong', '', name), tenantOf(tenant)]],
        ['State', ({ disabled }) => (disabled ? badge('plain', 'disabled') : badge('good', 'enabled'))],
        ['Roles', ({ roles, warnings }) => (roles.length || warnings ? [roles.join(', '), warningLines(warnings)] : null)],
        ['Attributes', attributesOf, 'mono'],
        [
          'Signs in with',
          (user) => [user.has_password && 'password', user.certificate && 'certificate', 'token'].filter(Boolean).join(', '),
        ],
        ['Limited to', (user) => [user.client_ids ?? [], user.networks ?? []].flat().join(', ') || null],
        ['Actions', actions, 'controls'],
      ],
      isSearch ? empty('No user matches') : empty('No users', 'Begin with an administrator: a user with the role admin.'),
    ),
  ]
  const fields = [
    field('Name contains', 'contains', criteria.contains),
    field('Role', 'role', criteria.role),
    field('Attribute', 'attribute', criteria.attribute, { placeholder: 'city=lisbon' }),
    field('Tenant', 'tenant', criteria.tenant),
  ]
  /** @param {string} [cursor] */
  const all = (cursor) => get('/v1/security/users', { cursor, limit: PAGE_ROWS }, signal)
  return [
    intro(
      'People, services and devices that sign in.',
      button('New user', () => editUser(), CREATE),
    ),
    form('inline', fields, submit('Find', { class: null }), (values) =>
      location.assign(format.href('security', 'users', values)),
    ),
    isSearch ? livePages(signal, searchUsers(criteria, signal), show) : livePages(signal, all, show),
  ]
}

/** @param {Api['User']} [user] */
function editUser(user) {
  const attributes = Object.entries(user?.attributes ?? {})
    .map((pair) => pair.join('='))
    .join('\n')
  const hint = user?.has_password
    ? 'Empty: it stays. A new one ends the connections that used the old one.'
    : 'Empty: no password.'
  const more = [
    limitFields(user),
    field('Attributes', 'attributes', attributes, { rows: 2, hint: 'One NAME=VALUE on each line, for %{NAME} in rules.' }),
  ]
  const isFirst = link.me?.mode === 'open'
  const warning =
    'The first user must be an administrator. From then on, clients need credentials, and those without are disconnected. ' +
    'To let them continue, set the mode to observe first.'
  const fields = [
    isFirst && h('p', 'note warn', warning),
    field('Name', 'name', user?.name, { required: true, readonly: Boolean(user) }),
    field('Password', 'password', '', { type: 'password', autocomplete: 'new-password', hint }),
    field('Roles', 'roles', isFirst ? 'admin' : user?.roles.join(', '), {
      hint: 'Separated by commas. The role admin permits everything.',
    }),
    field('Tenant', 'tenant', user?.tenant, {
      placeholder: 'none',
      hint: 'Its users have their own client identifiers and groups.',
    }),
    checkbox('May sign in with a client certificate of this name', 'certificate', user?.certificate),
    checkbox('Disabled', 'disabled', user?.disabled),
    h('details', '', h('summary', '', 'Limits and attributes'), h('div', 'stack', more)),
  ]
  const guard = guardOf(user)
  ask(user ? `Edit the user ${user.name}` : 'New user', fields, 'Save', async (values) => {
    const { name } = values
    const body = {
      ...limitsOf(values, user),
      password: values.password || undefined,
      roles: lines(values.roles.replaceAll(',', '\n')),
      tenant: values.tenant || null,
      certificate: Boolean(values.certificate),
      disabled: Boolean(values.disabled),
      attributes: values.attributes === attributes ? user?.attributes : Object.fromEntries(pairs(values, 'attributes')),
    }
    reportChange(
      `Saved the user ${name}.`,
      await guard((headers) => send('put', '/v1/security/users/{name}', { name }, { body, headers })),
    )
  })
}

/** @param {AbortSignal} signal */
export function roles(signal) {
  /** @param {Api['Role']} role */
  const actions = (role) =>
    role.name !== 'admin' && [
      button('Edit', () => editRole(role), WRITES),
      role.name !== 'everyone' &&
        deleteButton(`the role ${role.name}`, 'Its rules are deleted with it.', () =>
          send('delete', '/v1/security/roles/{name}', { name: role.name }),
        ),
    ]
  /** @param {Api['RolePage']} page */
  const show = ({ items }) =>
    table(
      items,
      [
        ['Role', ({ name }) => h('strong', '', name)],
        ['Rules', rulesOf],
        ['User limits', ({ limits }) => limits && allowance(limits)],
        ['Actions', actions, 'controls'],
      ],
      empty('No roles'),
    )
  return [
    intro(
      'A matching deny refuses; otherwise a matching allow permits. All clients have the role everyone.',
      button('New role', () => editRole(), CREATE),
    ),
    livePages(signal, (cursor) => get('/v1/security/roles', { cursor, limit: PAGE_ROWS }, signal), show),
  ]
}

/** @param {Api['RoleLimits']} limits */
const allowance = ({ sessions, writes_per_s, bytes_per_s, subscriptions, groups, connects_per_s, subscribes_per_s }) =>
  [
    sessions && format.counted(sessions, 'session'),
    writes_per_s && `${format.counted(writes_per_s, 'write')}/s`,
    bytes_per_s && `${format.bytes(bytes_per_s)}/s`,
    subscriptions && format.counted(subscriptions, 'subscription'),
    groups && format.counted(groups, 'group'),
    connects_per_s && `${format.counted(connects_per_s, 'connect')}/s`,
    subscribes_per_s && `${format.counted(subscribes_per_s, 'subscribe')}/s`,
  ]
    .filter(Boolean)
    .join(', ')

/** @param {Api['Role']} [role] */
function editRole(role) {
  const fields = [
    field('Name', 'name', role?.name, { required: true, readonly: Boolean(role) }),
    field('Rules', 'rules', role?.rules.join('\n'), { rows: 8, hint: RULES_HINT, autofocus: Boolean(role) }),
    beside(
      field('Sessions of each user', 'sessions', role?.limits?.sessions, LIMIT),
      field('Writes a second', 'writes_per_s', role?.limits?.writes_per_s, LIMIT),
      field('Bytes a second', 'bytes_per_s', role?.limits?.bytes_per_s, LIMIT),
    ),
    beside(
      field('Subscriptions of a session', 'subscriptions', role?.limits?.subscriptions, LIMIT),
      field('Groups of a session', 'groups', role?.limits?.groups, LIMIT),
    ),
    beside(
      field('Connects a second', 'connects_per_s', role?.limits?.connects_per_s, LIMIT),
      field('Subscribes a second', 'subscribes_per_s', role?.limits?.subscribes_per_s, LIMIT),
    ),
  ]
  const guard = guardOf(role)
  ask(role ? `Edit the role ${role.name}` : 'New role', fields, 'Save', async ({ name, rules, ...numbers }) => {
    const limits = Object.entries(numbers).flatMap(([limit, text]) => (text ? [[limit, Number(text)]] : []))
    const body = { rules: lines(rules), limits: Object.fromEntries(limits) }
    const answer = await guard((headers) => send('put', '/v1/security/roles/{name}', { name }, { body, headers }))
    reportChange(`Saved the role ${name}.`, answer)
  })
}

/** @param {AbortSignal} signal */
export function tokens(signal) {
  /** @param {Api['Token']} token */
  const actions = ({ id }) =>
    deleteButton(`the token ${id}`, 'Clients that use it are disconnected.', () =>
      send('delete', '/v1/security/tokens/{id}', { id }),
    )
  /** @param {Api['TokenPage']} page */
  const show = ({ items }) =>
    table(
      items,
      [
        ['Token', ({ id, note }) => [h('div', 'mono', id), h('div', 'hint', id === link.me?.token ? 'used by this page' : note)]],
        ['User', ({ user }) => user],
        ['Rules', (token) => (token.rules.join() === 'allow admin' ? 'all rights of its user' : rulesOf(token))],
        ['Last used', ({ last_used_at }) => format.relative(last_used_at), 'number'],
        ['Expires', ({ expires_at }) => (expires_at ? format.relative(expires_at) : 'never'), 'number'],
        ['Actions', actions, 'controls'],
      ],
      empty('No tokens'),
    )
  return [
    intro('A token may do what both its own rules and those of its user permit.', button('New token', createToken, CREATE)),
    livePages(signal, (cursor) => get('/v1/security/tokens', { cursor, limit: PAGE_ROWS }, signal), show),
  ]
}

function createToken() {
  const fields = [
    beside(
      field('User', 'user', link.me?.user, { required: true }),
      field('Expires after', 'expires_s', 2592000, { options: LIFETIMES }),
    ),
    field('Rules', 'rules', '', { rows: 4, required: true, hint: RULES_HINT }),
    field('Note', 'note', '', { hint: 'What the token is for.' }),
    h('details', '', h('summary', '', 'Limits'), limitFields()),
  ]
  ask('New token', fields, 'Create', async (values) => {
    const body = {
      ...limitsOf(values),
      user: values.user,
      note: values.note,
      rules: lines(values.rules),
      expires_s: Number(values.expires_s) || null,
    }
    const created = await send('post', '/v1/security/tokens', {}, { body })
    reportChange(`Created the token ${created.id}.`, created)
    const shown = inform('Your new token', [
      h('p', 'note warn', 'Copy it now. The cluster stores only its hash, and cannot show it again.'),
      code(created.token),
      h(
        'div',
        'row',
        button('Copy the token', () => copyText(created.token), { class: 'primary' }),
      ),
    ])
    outlast(shown)
  })
}
