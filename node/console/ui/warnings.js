// The warnings of the node about definitions that probably do not do what is intended.

import { request } from '../net/api.js'
import { hasRight, on } from '../net/link.js'
import { h, render } from './dom.js'

/** Further warnings are only counted. */
const SHOWN_MAX = 10

/**
 * The warnings about the definitions of one `kind`, or `only` the one with that name. They are read again after each change that
 * the page makes. Without an answer there are none: the list beside them reports the failure.
 *
 * @type {(signal: AbortSignal, kind: string, only?: string) => HTMLElement}
 */
export function warningsOf(signal, kind, only) {
  const list = h('div', { class: 'contents', role: 'status' })
  let latest = 0
  async function load() {
    if (!hasRight('admin')) return
    const own = ++latest
    const init = { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: '{}', signal }
    /** @type {Api['CheckedDefinitions']} */
    const { warnings } = await (await request('/v1/definitions/check', {}, init)).json()
    if (own !== latest) return
    const found = warnings.filter((warning) => warning.kind === kind && (!only || warning.name === only))
    const notes = found
      .slice(0, SHOWN_MAX)
      .map(({ name, text }) => h('p', 'note warn', h('span', '', h('b', '', name), ': ', text)))
    render(list, notes, found.length > SHOWN_MAX && h('p', 'hint', `And ${found.length - SHOWN_MAX} more warnings.`))
  }
  const refresh = () => void load().catch(() => {})
  on('written', refresh, signal)
  // The rights are unknown until the first contact.
  on('link', refresh, signal)
  refresh()
  return list
}
