// Help: the pages of the manual for a screen, and the list of keys.

import { Problem } from '../net/api.js'
import { HOME, link } from '../net/link.js'
import { singleKeys } from '../storage.js'
import { inform } from '../ui/dialog.js'
import { h, render } from '../ui/dom.js'
import { checkbox } from '../ui/form.js'
import { failure, loading } from '../ui/widgets.js'

/**
 * `node/build/manual.rs` names the pages of each screen, and writes this index and their `Markup`.
 *
 * @typedef {{ titles: Record<string, string>, screens: Record<string, string[] | undefined> }} Index
 */

/** Relative to the address of a node. */
const FOLDER = new URL('../manual/', import.meta.url).href.slice(HOME.length)
const SHORTCUTS = 'Shortcuts'
const WHOLE_MANUAL = 'The whole manual is in the release archive and the Debian package, beneath share/doc/banyan.'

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

/** @type {(name: string) => Promise<any>} from the node that the page uses, since the one that served it may be down */
async function read(name) {
  const response = await fetch(`${link.base}${FOLDER}${name}.json`).catch(() => undefined)
  if (response?.ok) return response.json()
  throw new Problem({ detail: 'The manual could not be loaded: the node is down, or has another version than this page.' })
}

/** @type {(title: string) => string} the name of a section in links, as on GitHub */
const slug = (title) =>
  title
    .toLowerCase()
    .replace(/[^\p{L}\p{N} _-]/gu, '')
    .replaceAll(' ', '-')

/** @param {string} screen */
export async function showHelp(screen) {
  const [choice, content] = [h('nav', { class: 'pills', 'aria-label': 'Pages' }), h('div', { class: 'manual', tabindex: -1 })]
  const reference = h('a', { href: `${link.base}docs`, target: '_blank' }, 'HTTP reference')
  const dialog = inform('Help', [choice, content, h('p', 'hint', WHOLE_MANUAL)], true)
  const index = /** @type {Promise<Index>} */ (read('index'))
  const { titles, screens } = await index.catch(() => /** @type {Index} */ ({ titles: {}, screens: {} }))
  /** A page that a link has opened joins them, so that the former ones lead back. */
  const pages = new Set([screen, 'all'].flatMap((name) => (Object.hasOwn(screens, name) && screens[name]) || []))
  let latest = ''

  /** @type {(page: string, section?: string) => import('../ui/dom.js').Attributes} */
  const leadingTo = (page, section) => ({
    href: '#',
    onclick(/** @type {Event} */ event) {
      event.preventDefault()
      show(page, section)
    },
  })

  /** @type {(markup: Markup) => Content} */
  function draw(markup) {
    if (typeof markup === 'string') return markup
    const [tag, { page, section, ...attributes }, ...children] = markup
    const element = h(tag, page ? leadingTo(page, section) : attributes, children.map(draw))
    if (attributes.href) element.setAttribute('target', '_blank')
    if (tag === 'pre') element.tabIndex = 0
    return tag === 'table' ? h('div', { class: 'scrolls', tabindex: 0 }, element) : element
  }

  /** @type {(page: string, section?: string) => Promise<void>} */
  async function show(page, section) {
    latest = page
    if (page in titles) pages.add(page)
    const links = [...pages, SHORTCUTS].map((each) =>
      h('a', { ...leadingTo(each), 'aria-current': each === page && 'page' }, titles[each] ?? each),
    )
    render(choice, links, reference.cloneNode(true))
    content.replaceChildren(loading())
    const shown = page === SHORTCUTS ? shortcuts() : await read(page).then(draw, failure)
    if (latest !== page) return
    content.replaceChildren(h('div', 'stack', shown))
    // The arrow keys scroll, and the focus on Close would hide the beginning.
    content.focus({ preventScroll: true })
    dialog.scrollTop = 0
    for (const title of content.querySelectorAll('h2, h3, h4'))
      if (slug(title.textContent ?? '') === section) title.scrollIntoView()
  }
  await show([...pages][0] ?? SHORTCUTS)
  await index.catch((error) => content.before(h('div', '', failure(error))))
}

function shortcuts() {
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
  return [h('dl', 'facts', rows), toggle]
}
