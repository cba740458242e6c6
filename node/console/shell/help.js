// Help: the pages of the manual for a screen, and the list of keys.

import { link } from '../net/link.js'
import { singleKeys } from '../storage.js'
import { inform } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import { checkbox } from '../ui/form.js'
import { code } from '../ui/message.js'

/** By screen. Nodes do not serve the manual and it has no public address, so these files are named and not linked. */
const PAGES = new Map([
  ['topics', ['start/concepts']],
  ['table', ['develop/questions']],
  ['alerts', ['develop/alerts']],
  ['search', ['develop/reading']],
  ['watch', ['develop/mqtt']],
  ['keep', ['move/devices']],
  ['history', ['develop/history']],
  ['views', ['develop/views']],
  ['sync', ['develop/sync', 'operate/jobs']],
  ['sinks', ['develop/sinks']],
  ['sources', ['develop/links']],
  ['sessions', ['operate/devices']],
  ['groups', ['develop/workers']],
  ['security', ['operate/security']],
  ['cluster', ['operate/monitor', 'operate/members']],
])

const KEYS = [
  ['↑ ↓', 'Move in the tree or table'],
  ['→ ←', 'Open or close a branch; move in a row'],
  ['Enter', 'Show the topic; edit the cell'],
  ['Space', 'Then type a name, to jump to it'],
  ['e', 'Edit the value'],
  ['Delete', 'Delete the topic and all beneath it'],
  ['p', 'Pause or resume'],
  ['/', 'Search'],
  ['Ctrl Enter', 'Submit a form'],
  ['?', 'Show this help'],
]

/** @param {string} screen */
function manual(screen) {
  const files = [...(PAGES.get(screen) ?? []), 'start/console'].map((page) => `docs/${page}.md`)
  return [
    h('h3', '', 'The manual for this screen'),
    code(files.join('\n')),
    h(
      'p',
      'muted',
      'These files are in the repository, in share/doc/banyan of the release archive, and in /usr/share/doc/banyan of the Debian package.',
    ),
    h('div', 'row', h('a', { class: 'button', href: `${link.base}docs`, target: '_blank' }, 'Open the HTTP reference')),
  ]
}

/** @param {string} screen */
export function showHelp(screen) {
  const rows = KEYS.map(([keys, effect]) =>
    h(
      'div',
      '',
      h(
        'dt',
        'row',
        keys.split(' ').map((key) => h('kbd', '', key)),
      ),
      h('dd', '', effect),
    ),
  )
  const toggle = checkbox('Use the single keys e, p, / and ?', 'keys', singleKeys.value !== 'off')
  toggle.onchange = () => (singleKeys.value = singleKeys.value ? '' : 'off')
  // The focus on Close would scroll the beginning out of view.
  inform('Help', [manual(screen), h('h3', '', 'Shortcuts'), h('dl', 'facts', rows), toggle]).scrollTop = 0
}
