// Starts the console, and opens the screen that the address names. README.md describes the modules.

import { keepLink, link, on } from './net/link.js'
import { keepStatus } from './shell/status.js'
import { showTabs } from './shell/tabs.js'
import { theme } from './storage.js'
import * as topics from './topics/screen.js'
import { byId, h, render, visible } from './ui/dom.js'
import { href } from './ui/format.js'
import { empty, onKey } from './ui/widgets.js'

/** @type {Record<string, () => Promise<{ open: OpenScreen }>>} */
const SCREENS = {
  topics: async () => topics,
  table: () => import('./objects/screen.js'),
  alerts: () => import('./alerts/screen.js'),
  search: () => import('./screens/search.js'),
  watch: () => import('./screens/watch.js'),
  keep: () => import('./screens/keeps.js'),
  history: () => import('./screens/history.js'),
  views: () => import('./screens/views.js'),
  sync: () => import('./screens/sync.js'),
  sinks: () => import('./screens/sinks.js'),
  sources: () => import('./screens/sources.js'),
  sessions: () => import('./screens/sessions.js'),
  groups: () => import('./screens/groups.js'),
  security: () => import('./screens/security.js'),
  cluster: () => import('./screens/cluster.js'),
}
const account = () => import('./shell/account.js')
const help = () => import('./shell/help.js')

/** @type {{ name: string, closed: AbortController, navigate?: ReturnType<OpenScreen> } | undefined} */
let current

function parseAddress() {
  const [, name, path = '', query] = /^#\/([^/?]*)\/?([^?]*)(.*)/.exec(location.hash) ?? []
  // Unlike `decodeURIComponent`, this accepts a `%` that was typed into the address.
  const decoded = new URLSearchParams(`=${path.replace(/[+&]/g, encodeURIComponent)}`).get('') ?? ''
  return { name: name || 'topics', path: decoded, query: new URLSearchParams(query) }
}

async function showScreen({ isFresh = false } = {}) {
  const { name, ...route } = parseAddress()
  document.title = visible([route.path, name[0].toUpperCase() + name.slice(1), 'Banyan'].filter(Boolean).join(' · '))
  if (!isFresh && current?.name === name && current.navigate) return current.navigate(route)
  current?.closed.abort()
  const closed = new AbortController()
  current = { name, closed }
  showTabs(name)

  const root = h('div', { class: 'page', tabindex: 0 })
  byId('screen').replaceChildren(root)
  if (!Object.hasOwn(SCREENS, name)) return render(root, empty(`The console has no screen “${name}”`, 'Choose one above.'))
  const screen = await SCREENS[name]().catch(() => undefined)
  if (closed.signal.aborted) return
  if (!screen) {
    const again = h('a', { href: `${link.base}console/${location.hash}`, target: '_blank' }, 'Open it in a new tab')
    return render(
      root,
      empty('This screen could not be loaded', 'The node that served the page is down, or was upgraded.', again),
    )
  }
  if (document.activeElement === document.body) root.focus()
  current.navigate = screen.open(root, route, closed.signal)
}

function showTheme() {
  const isDark = theme.value ? theme.value === 'dark' : systemIsDark.matches
  document.documentElement.style.colorScheme = theme.value
  render(byId('theme'), isDark ? 'Light' : 'Dark')
  byId('theme').ariaLabel = `${byId('theme').textContent} theme`
  byId('theme').onclick = () => {
    theme.value = isDark ? 'light' : 'dark'
    showTheme()
  }
}

const systemIsDark = matchMedia('(prefers-color-scheme: dark)')
systemIsDark.onchange = showTheme

const searchField = /** @type {HTMLInputElement} */ (byId('search').firstElementChild)
byId('search').onsubmit = (event) => {
  event.preventDefault()
  const levels = searchField.value.split('/')
  const isFilter = levels.includes('+') || levels.includes('#')
  const screen = isFilter && !levels.includes('#') ? 'table' : 'search'
  location.assign(href(screen, '', { [isFilter ? 'filter' : 'contains']: searchField.value }))
  searchField.value = ''
  searchField.blur()
}
byId('help').onclick = async () => (await help()).showHelp(parseAddress().name)
byId('account').onclick = async () => (await account()).showAccount()
onKey('/', () => searchField.focus())
onKey('?', () => byId('help').click())
on('unauthorized', async () => (await account()).signIn())
on('account', () => showScreen({ isFresh: true }))
addEventListener('hashchange', () => showScreen())

// A proxy may add a content security policy that forbids the inserted style sheet.
if (!document.styleSheets.length) document.head.append(h('link', { rel: 'stylesheet', href: import.meta.resolve('./style.css') }))
if (parseAddress().name === 'topics') topics.prefetch()
showTheme()
showScreen()
keepLink()
keepStatus()

// Scripts may come only from the node that served the page. So all but the table's export are loaded after the first screen, before it can be lost.
setTimeout(async () => {
  await Promise.allSettled([...Object.values({ ...topics.LATER, ...SCREENS }), account, help].map((load) => load()))
  document.body.dataset.loaded = ''
}, 1000)
