// The policies of groups.

import { get, Problem, send } from '../net/api.js'
import { ask, confirm } from '../ui/dialog.js'
import { beside, checkbox, field } from '../ui/form.js'
import * as format from '../ui/format.js'
import { section, table, tenantOf } from '../ui/page.js'
import { button, notify, WRITES } from '../ui/widgets.js'
import { LETTERS_FIELD, lettersLink } from './counts.js'

/** @typedef {Api['ScopedPolicy']} Scoped */

const ADMIN = { ...WRITES, 'data-needs': 'admin' }
/** The idle timeout unless a policy has its own, seconds. */
const IDLE_TIMEOUT_S = 86_400
const NUMBER = { type: 'number', min: 1 }

/** @type {(page: Pick<Api['Groups'], 'policies' | 'scoped_policies'>) => Scoped[]} */
const policiesOf = ({ policies = {}, scoped_policies = [] }) => [
  ...Object.entries(policies).map(([group, policy]) => ({ group, policy })),
  ...scoped_policies,
]

/** @param {Omit<Scoped, 'policy'>} scoped */
const scopeOf = ({ group, tenant, filter }) => ({ name: group, tenant: tenant || undefined, filter: filter || undefined })

/** @param {Scoped} scoped */
const lettersOf = ({ group, tenant, policy }) =>
  `${policy.dead_letters ?? (tenant ? `dead-letters/tenants/${tenant}` : 'dead-letters')}/${group}`

export const newPolicyButton = () => button('New policy', () => edit(), ADMIN)

/** @param {Parameters<typeof policiesOf>[0]} page */
export function policyTable(page) {
  /** @param {Scoped} scoped */
  const remove = (scoped) =>
    confirm(
      `Delete the policy of ${scoped.group}?`,
      'A group with workers keeps its messages. One without workers ends, and drops them.',
      'Delete',
      () => send('delete', '/v1/groups/{name}/policy', scopeOf(scoped)),
    )
  const rows = table(policiesOf(page), [
    ['Group', ({ group, tenant }) => [group, tenantOf(tenant)], 'mono'],
    ['Filter', ({ filter }) => filter, 'mono'],
    ['Key levels', ({ policy }) => policy.key_levels, 'number'],
    ['Ack timeout', ({ policy }) => policy.ack_timeout_s && format.seconds(policy.ack_timeout_s), 'number'],
    ['Deliveries at most', ({ policy }) => policy.max_deliveries, 'number'],
    ['Idle timeout', ({ policy }) => format.seconds(policy.idle_timeout_s ?? IDLE_TIMEOUT_S), 'number'],
    ['Dead letters', (scoped) => lettersLink(lettersOf(scoped))],
    [
      'Actions',
      (scoped) => [button('Edit', () => edit(scoped), ADMIN), button('Delete…', () => remove(scoped), ADMIN)],
      'controls',
    ],
  ])
  return rows && section('Policies', rows)
}

/** @param {Scoped} [former] */
function edit(former) {
  const [policy, readonly] = [former?.policy, Boolean(former)]
  const fields = [
    field('Group', 'name', former?.group, { required: true, readonly }),
    beside(
      field('Tenant', 'tenant', former?.tenant, { readonly, placeholder: 'none' }),
      field('Only within the filter', 'filter', former?.filter, { readonly, placeholder: 'any' }),
    ),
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
      hint: 'Messages wait for this long after the last worker has left. 0 ends the group at once.',
    }),
    field('Topic of dead letters', 'dead_letters', policy?.dead_letters, LETTERS_FIELD),
    checkbox('Meant for several users, who may read each other’s dead letters', 'shared', policy?.shared),
  ]
  const title = former ? `Edit the policy of ${former.group}` : 'New policy'
  ask(
    title,
    fields,
    'Save',
    async ({ name, tenant, filter, dead_letters, shared, ...texts }) => {
      const scope = scopeOf({ group: name, tenant, filter })
      /** @param {Scoped} other */
      const isSame = (other) => JSON.stringify(scopeOf(other)) === JSON.stringify(scope)
      if (!former && policiesOf(await get('/v1/groups', { limit: 1 })).some(isSame))
        throw new Problem({ field: 'name', detail: 'This group has a policy. Choose another group, or edit that policy.' })
      const numbers = Object.entries(texts).map(([setting, text]) => [setting, text ? Number(text) : undefined])
      // A PUT replaces the policy, including the settings that this form lacks.
      const body = {
        ...policy,
        ...Object.fromEntries(numbers),
        dead_letters: dead_letters || undefined,
        shared: shared ? true : undefined,
      }
      const { warnings = [] } = await send('put', '/v1/groups/{name}/policy', scope, { body })
      notify('good', `Saved the policy of ${name}.`)
      for (const warning of warnings) notify('bad', warning)
    },
    { key: JSON.stringify([title, former && scopeOf(former)]) },
  )
}
