// Keep rules: they store the messages of devices that set neither retain nor a QoS.

import { get, Problem, send } from '../net/api.js'
import { ask, confirm } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import { beside, checkbox, field, lines } from '../ui/form.js'
import * as format from '../ui/format.js'
import { heading, live, table } from '../ui/page.js'
import { warningsOf } from '../ui/warnings.js'
import { button, empty, notify, WRITES } from '../ui/widgets.js'

const ADMIN = { ...WRITES, 'data-needs': 'admin' }
const FORMS = { values: 'Values', merge: 'Merged JSON objects', events: 'Events of QoS 1' }

/** @type {(rule?: Partial<Api['Keep']>) => keyof typeof FORMS} */
const formOf = (rule) => (rule?.merge ? 'merge' : rule?.events ? 'events' : 'values')

/** @type {OpenScreen} */
export function open(root, _, signal) {
  /** @param {Api['Keep']} rule */
  const remove = ({ name }) =>
    confirm(`Delete the rule ${name}?`, 'Its values stay. New messages are only delivered.', 'Delete', async () =>
      reportLeftovers(name, await send('delete', '/v1/keeps/{name}', { name })),
    )
  const list = live(signal, async () => [
    (await get('/v1/unkept', {}, signal)).filters.map(offer),
    table(
      (await get('/v1/keeps', {}, signal)).items,
      [
        ['Rule', ({ name }) => name],
        ['Topics', ({ filter, skip = [] }) => [filter, skip.map((other) => h('div', 'hint', `not ${other}`))], 'mono'],
        ['Kept as', describeForm],
        ['Kept', ({ kept }) => format.number(kept), 'number'],
        ['Not kept', describeFailures],
        [
          'Actions',
          (rule) => [button('Edit', () => edit(rule), ADMIN), button('Delete…', () => remove(rule), ADMIN)],
          'controls',
        ],
      ],
      empty('No keep rules', 'Only messages with the retain flag are stored.'),
    ),
  ])
  const create = button('New rule', () => edit(), { ...ADMIN, class: 'primary' })
  root.append(
    heading('Keep rules', 'A keep rule stores matching messages as if they had retain and QoS 1.', create),
    warningsOf(signal, 'keeps'),
    list,
  )
}

/** @type {(name: string, changed: Api['KeepChanged']) => void} */
function reportLeftovers(name, { left }) {
  if (!left) return
  const count = `${left.is_partial ? 'at least ' : ''}${format.number(left.count)} ${left.count === 1 ? 'value' : 'values'}`
  const effect = [
    'No rule would write them any more. Devices get no message about their deletion.',
    left.uncertain > 0 && ` A client may have retained ${format.number(left.uncertain)} of them itself, before version 0.6.`,
    left.topics.map((topic) => h('div', 'mono', topic)),
    (left.is_partial || left.count > left.topics.length) && h('div', '', '…'),
  ]
  async function clean() {
    let after
    do {
      /** @type {Api['Cleaned']} */
      const part = await send('post', '/v1/leftovers', {}, { body: { ...left?.clean, filter, after }, isIdempotent: true })
      after = part.next
    } while (after)
    notice.remove()
  }
  const { filter } = left.clean
  const review = () => confirm(`Delete ${count}?`, effect, 'Delete', clean, 'Deleted the values.')
  const text = `The former rule ${name} has left ${count}, which new subscribers still get.`
  const notice = notify('warn', text, button('Review…', review, ADMIN))
}

/** @param {string} filter */
const offer = (filter) =>
  h(
    'div',
    'note heading',
    h('p', '', 'Messages arrive at ', h('span', 'mono', filter), ' without retain, so they are not stored.'),
    button('Keep them…', () => edit({ filter }), ADMIN),
  )

/** @param {Api['Keep']} rule */
const describeForm = (rule) => [
  FORMS[formOf(rule)],
  rule.expiry_s && ` for ${format.seconds(rule.expiry_s)}`,
  rule.to && h('div', 'hint mono', `at ${rule.to}`),
  rule.follow_deletes && h('div', 'hint', 'deleted with originals'),
  rule.replay && h('div', 'hint', 'replayed to every subscription'),
]

/** @param {Api['Keep']} rule */
const describeFailures = ({ not_kept, last_not_kept }) => [
  Object.entries(not_kept)
    .map(([cause, count]) => `${format.number(count)} ${cause}`)
    .join(', ') || format.ABSENT,
  last_not_kept && h('div', 'hint mono', `last: ${last_not_kept}`),
]

/** @param {Partial<Api['Keep']>} [rule] */
function edit(rule) {
  const isNew = !rule?.name
  const fields = [
    beside(
      field('Name', 'name', rule?.name, { required: true, readonly: !isNew }),
      field('Topic filter', 'filter', rule?.filter, { required: true, class: 'mono' }),
    ),
    field('Skip', 'skip', rule?.skip?.join('\n'), {
      rows: 2,
      class: 'mono',
      hint: 'One filter in each line.',
    }),
    beside(
      field('Keep as', 'form', formOf(rule), { options: FORMS }),
      field('Expiry in seconds', 'expiry_s', rule?.expiry_s, { type: 'number', min: 1, placeholder: 'never' }),
    ),
    field('Topic of a copy', 'to', rule?.to, {
      class: 'mono',
      hint: 'Leaves the message as it is. A level may be %1, %2, … or %t of its topic, or %u, %c or %{NAME}.',
    }),
    checkbox('Delete the copy when its original is deleted', 'follow_deletes', rule?.follow_deletes),
    checkbox('Send the values to every new subscription, also those of devices', 'replay', rule?.replay ?? undefined),
  ]
  /** @param {import('../ui/form.js').Values} values */
  async function action({ name, filter, skip, form, expiry_s, to, follow_deletes, replay }) {
    if (isNew && (await get('/v1/keeps', {})).items.some((other) => other.name === name))
      throw new Problem({ field: 'name', detail: 'A rule of this name exists. Choose another name, or edit it.' })
    const body = {
      filter,
      skip: lines(skip),
      to: to || undefined,
      merge: form === 'merge',
      events: form === 'events',
      expiry_s: Number(expiry_s) || undefined,
      follow_deletes: follow_deletes ? true : undefined,
      replay: to ? undefined : Boolean(replay),
    }
    const save = async (/** @type {boolean} */ isConfirmed) =>
      reportLeftovers(name, await send('put', '/v1/keeps/{name}', { name, confirm: isConfirmed }, { body }))
    const done = `Saved the rule ${name}.`
    try {
      await save(false)
      notify('good', done)
    } catch (error) {
      if (!(error instanceof Problem && error.body.type?.endsWith('keep-unconfirmed'))) throw error
      confirm('The rule may repeat commands', error.message, 'Set the rule', () => save(true), done)
    }
  }
  ask(isNew ? 'New rule' : `Edit the rule ${rule.name}`, fields, 'Save', action, { isWide: true })
}
