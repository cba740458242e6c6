// The small parts that all screens share.

import { explain, hasStatus } from '../net/api.js'
import { emit, hasRight, link, on } from '../net/link.js'
import { singleKeys } from '../storage.js'
import { byId, h } from './dom.js'

const NOTICE_MS = 8000

/** @typedef {'good' | 'warn' | 'bad' | 'plain'} Tone */

/** @type {(tone: Tone, text: string) => HTMLElement} */
export const badge = (tone, text) => h('span', `badge ${tone}`, text)

/** @type {(title: string, ...content: Content[]) => HTMLElement} */
export const empty = (title, ...content) =>
  h(
    'div',
    'empty',
    h('strong', '', title),
    content.map((part) => h('div', '', part)),
  )

/** Outlined rows, which the style sheet shows after 300 ms. */
export const loading = () =>
  h(
    'div',
    { class: 'loading late', role: 'img', 'aria-label': 'Loading' },
    [1, 2, 3, 4, 5].map(() => h('i')),
  )

/** @type {(error: unknown) => Content} */
export function failure(error) {
  if (!error) return null
  const isRefused = hasStatus(error, 401, 403)
  const signIn = isRefused && button(link.me?.user ? 'Sign in as another user' : 'Sign in', () => emit('unauthorized'))
  return h('div', { class: `note ${isRefused ? 'warn' : 'bad'}`, role: 'alert' }, h('span', '', explain(error)), signIn)
}

/**
 * Names with their values. Pairs without a value are omitted.
 *
 * @type {(pairs: [string, Content][]) => HTMLElement}
 */
export const facts = (pairs) =>
  h(
    'dl',
    'facts',
    pairs.map(([name, value]) => (value || value === 0) && h('div', '', h('dt', '', name), h('dd', '', value))),
  )

/**
 * Shows and announces a result. It disappears by itself unless it is `bad` or has actions.
 *
 * @type {(tone: Tone, text: string, ...actions: Content[]) => HTMLElement}
 */
export function notify(tone, text, ...actions) {
  const dismiss = button('×', () => notice.remove(), { class: 'quiet', 'aria-label': 'Dismiss' })
  const notice = h('div', `notice ${tone}`, h('span', '', text), actions, dismiss)
  byId('notices').append(notice)
  if (tone !== 'bad' && !actions.length) setTimeout(() => notice.remove(), NOTICE_MS)
  return notice
}

/** @type {(error: unknown) => void} */
export function notifyFailure(error) {
  if (!(error instanceof DOMException && error.name === 'AbortError')) notify('bad', explain(error))
}

/**
 * A button that ignores clicks while its action runs. With `data-writes`, it is off while the cluster takes no writes; with
 * `data-needs`, while the user lacks that right. An off button stays focusable, and a click shows the reason.
 *
 * @type {(label: Content, action: () => unknown, attributes?: import('./dom.js').Attributes) => HTMLButtonElement}
 */
export function button(label, action, attributes = {}) {
  /** @param {{ currentTarget: HTMLElement }} event */
  async function onclick({ currentTarget: target }) {
    if (target.ariaDisabled) return notify('warn', target.title)
    if (target.ariaBusy) return
    target.ariaBusy = 'true'
    try {
      await action()
    } catch (error) {
      notifyFailure(error)
    }
    target.ariaBusy = null
  }
  return gate(h('button', { type: 'button', onclick, ...attributes }, label))
}

/** The attributes of a button that changes something. */
export const WRITES = { 'data-writes': true }

/** @type {(element: HTMLButtonElement) => HTMLButtonElement} */
export function gate(element) {
  const { writes, needs, refusal } = element.dataset
  const outage = { ready: '', stale: 'Changes need a quorum, and the cluster has none.', lost: 'No node answers.' }[link.state]
  element.title = refusal || (needs && !hasRight(needs) && `This needs the right ${needs}.`) || (writes && outage) || ''
  element.ariaDisabled = element.title ? 'true' : null
  return element
}

/**
 * A link to a screen or section. It is hidden while the user lacks the right `needs`.
 *
 * @type {(label: string, href: string, isCurrent: boolean, needs?: string) => HTMLElement}
 */
export const tab = (label, href, isCurrent, needs) =>
  h('a', { href, 'aria-current': isCurrent && 'page', 'data-needs': needs, hidden: Boolean(needs && !hasRight(needs)) }, label)

on('link', () => {
  document.querySelectorAll('button').forEach(gate)
  for (const each of document.querySelectorAll('a')) if (each.dataset.needs) each.hidden = !hasRight(each.dataset.needs)
})
on('signed-out', () => byId('notices').replaceChildren())

/**
 * A button with a list that opens beneath it.
 *
 * @type {(label: string, ...items: Content[]) => HTMLElement}
 */
export function menu(label, ...items) {
  const id = `menu-${label}`
  return h(
    'span',
    '',
    h('button', { class: 'opens', popovertarget: id }, label),
    h('div', { id, class: 'menu', popover: 'auto' }, items),
  )
}

/** As the narrow screens of the style sheet. */
export const isPhone = () => matchMedia('(width < 640px)').matches

/**
 * A button that toggles its `aria-expanded`, by which the style sheet folds other elements away on a phone.
 *
 * @type {(label: string) => HTMLElement}
 */
export function fold(label) {
  const element = h('button', { type: 'button', class: 'opens', 'aria-expanded': false }, label)
  element.onclick = () => void (element.ariaExpanded = String(element.ariaExpanded !== 'true'))
  return element
}

/** @param {string} text */
export function copyText(text) {
  // `navigator.clipboard` is absent on pages without TLS.
  /** @param {ClipboardEvent} event */
  const write = (event) => {
    event.clipboardData?.setData('text/plain', text)
    event.preventDefault()
  }
  document.addEventListener('copy', write)
  const isCopied = document.execCommand('copy')
  document.removeEventListener('copy', write)
  notify(isCopied ? 'good' : 'bad', isCopied ? 'Copied.' : 'The browser refused to copy. Select the text, and copy it by hand.')
}

/**
 * Runs `action` when `key` is pressed outside of fields and dialogs.
 *
 * @type {(key: string, action: () => unknown, signal?: AbortSignal) => void}
 */
export function onKey(key, action, signal) {
  /** @param {KeyboardEvent} event */
  function listener(event) {
    const isTyping = event.target instanceof Element && event.target.matches('input, textarea, select')
    const isOff = (key.length === 1 && singleKeys.value === 'off') || document.querySelector('dialog[open]')
    if (event.key !== key || event.ctrlKey || event.metaKey || event.altKey || isTyping || isOff) return
    event.preventDefault()
    action()
  }
  document.addEventListener('keydown', listener, { signal, capture: true })
}
