// The connections that have ended, and failed attempts to connect, with their causes.

import { get } from '../net/api.js'
import { h } from '../ui/dom.js'
import * as format from '../ui/format.js'
import { live, section, sessionLink, table, tenantOf } from '../ui/page.js'
import { badge, empty } from '../ui/widgets.js'

const ROWS = 50
/** These are no fault. */
const INTENDED = ['closed', 'drained', 'kicked']

/** @type {(nodes?: number[]) => Content} */
export const silence = (nodes = []) =>
  nodes.length > 0 && h('p', 'muted', `No answer from node ${nodes.join(', ')}: the details of its clients are missing.`)

/** @type {(query: { client_id?: string, contains?: string, user?: string, tenant?: string, address?: string }, signal: AbortSignal) => HTMLElement} */
export function disconnects(query, signal) {
  const list = live(signal, async () => {
    const { items, more, silent } = await get('/v1/disconnects', { ...query, limit: ROWS }, signal)
    const rows = table(
      items,
      [
        ['Client', ({ client_id, tenant }) => client_id && [sessionLink(client_id, tenant), tenantOf(tenant)], 'mono'],
        ['Cause', ({ cause }) => badge(INTENDED.includes(cause) ? 'plain' : 'warn', cause)],
        ['Detail', ({ detail }) => detail || null],
        ['User', ({ user }) => user, 'mono'],
        ['Address', ({ address }) => address, 'mono'],
        ['Node', ({ node }) => node, 'number'],
        ['Times', ({ count }) => format.number(count), 'number'],
        ['Last', ({ last }) => format.relative(last), 'number'],
      ],
      empty('No disconnects', 'A node keeps them in memory, until it restarts.'),
    )
    return [rows, more && h('p', 'muted', `These are the latest ${ROWS}.`), silence(silent)]
  })
  return section('Disconnects and failed attempts', list)
}
