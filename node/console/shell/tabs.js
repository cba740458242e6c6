// The tabs of the header, and the second row with the screens of the current tab.

import { hasRight, on } from '../net/link.js'
import { byId, render } from '../ui/dom.js'
import { tab } from '../ui/widgets.js'

/** @typedef {[name: string, title: string, ...needs: string[]]} Screen any one of the rights `needs` is enough */

/** @type {Record<string, Screen[]>} */
const TABS = {
  Topics: [
    ['topics', 'Tree'],
    ['search', 'Search', 'read'],
    ['watch', 'Watch', 'read'],
  ],
  Table: [['table', 'Table', 'read']],
  Alerts: [['alerts', 'Alerts', 'read', 'operate']],
  History: [['history', 'History', 'read']],
  Clients: [
    ['sessions', 'Sessions', 'operate'],
    ['groups', 'Groups', 'operate'],
  ],
  'Data flow': [
    ['keep', 'Keep rules', 'admin'],
    ['views', 'Views', 'admin'],
    ['sinks', 'Sinks', 'operate'],
    ['sources', 'Sources', 'operate'],
    ['sync', 'Sync', 'monitor'],
  ],
  Security: [['security', 'Security', 'admin']],
  Cluster: [['cluster', 'Cluster', 'monitor']],
}

let current = ''

/** @param {Screen} screen */
const isPermitted = ([, , ...needs]) => !needs.length || needs.some(hasRight)

/** @type {(screen: Screen) => string} the first section of Sync is for administrators */
const addressOf = ([name]) => (name === 'sync' && !hasRight('admin') ? '#/sync/jobs' : `#/${name}`)

/** @param {Screen} screen */
const isCurrent = ([name]) => name === current

/** Marks the screen `name` as the current one. */
export function showTabs(name = current) {
  current = name
  const links = Object.entries(TABS).map(([title, screens]) => {
    const first = screens.find(isPermitted)
    return first && tab(title, addressOf(first), screens.some(isCurrent))
  })
  render(byId('tabs'), links)
  const siblings = Object.values(TABS).find((screens) => screens.some(isCurrent)) ?? []
  render(
    byId('screens'),
    siblings.map((screen) => isPermitted(screen) && tab(screen[1], addressOf(screen), isCurrent(screen))),
  )
  byId('screens').hidden = siblings.length < 2
}

on('link', () => showTabs())
