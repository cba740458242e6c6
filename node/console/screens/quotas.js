// Quotas: bounds on the values of subtrees.

import { get, send } from '../net/api.js'
import { ask, confirm } from '../ui/dialog.js'
import { beside, field } from '../ui/form.js'
import * as format from '../ui/format.js'
import { intro, live, table } from '../ui/page.js'
import { warningsOf } from '../ui/warnings.js'
import { badge, button, empty, notify, WRITES } from '../ui/widgets.js'

const LIMIT = { type: 'number', min: 1, placeholder: 'no limit' }

/** @type {(used: number, limit: number | null | undefined, text: (amount: number) => Content) => Content} */
const use = (used, limit, text) => (limit ? [text(used), ' of ', text(limit)] : text(used))

/** @param {Api['SubtreeQuota']} item */
function fill({ quota: { bytes, topics }, used_bytes, used_topics, counting }) {
  const percent = Math.floor(100 * Math.max(used_bytes / (bytes ?? Infinity), used_topics / (topics ?? Infinity)))
  return counting ? badge('plain', 'counting') : badge(percent >= 90 ? 'warn' : 'good', `${percent} %`)
}

/** @param {AbortSignal} signal */
export function quotas(signal) {
  /** @param {Api['SubtreeQuota']} item */
  const remove = ({ topic }) =>
    confirm(`Delete the quota of ${topic}?`, 'Its values stay, and can grow without this bound.', 'Delete', () =>
      send('delete', '/v1/quotas/{topic}', { topic }),
    )
  const list = live(signal, async () =>
    table(
      (await get('/v1/quotas', {}, signal)).items,
      [
        ['Subtree', ({ topic }) => topic, 'mono'],
        ['Used', fill],
        ['Size', ({ used_bytes, quota }) => use(used_bytes, quota.bytes, format.bytes), 'number'],
        ['Topics', ({ used_topics, quota }) => use(used_topics, quota.topics, format.number), 'number'],
        ['Refused writes', ({ refused }) => format.number(refused), 'number'],
        [
          'Actions',
          (item) => [button('Edit', () => edit(item), WRITES), button('Delete…', () => remove(item), WRITES)],
          'controls',
        ],
      ],
      empty('No quotas', 'Every subtree can grow until the disks are full.'),
    ),
  )
  const create = button('New quota', () => edit(), { ...WRITES, class: 'primary', 'data-needs': 'admin' })
  return [
    intro('A write that would exceed the quota of its subtree is refused. Deletes always pass.', create),
    warningsOf(signal, 'quotas'),
    list,
  ]
}

/** @param {Api['SubtreeQuota']} [former] */
function edit(former) {
  const fields = [
    field('Root of the subtree', 'topic', former?.topic, { class: 'mono', required: true, readonly: Boolean(former) }),
    beside(field('Bytes', 'bytes', former?.quota.bytes, LIMIT), field('Topics', 'topics', former?.quota.topics, LIMIT)),
  ]
  ask(former ? `Edit the quota of ${former.topic}` : 'New quota', fields, 'Save', async ({ topic, bytes, topics }) => {
    const body = { bytes: bytes ? Number(bytes) : undefined, topics: topics ? Number(topics) : undefined }
    await send('put', '/v1/quotas/{topic}', { topic }, { body })
    notify('good', `Saved the quota of ${topic}.`)
  })
}
