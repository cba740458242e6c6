// Dialogs. Only Cancel discards input: a form that is closed in another way is kept as a draft.
//
// A dialog belongs to the address at which it was opened, and closes when the user leaves that, as by Back.

import { on } from '../net/link.js'
import { h } from './dom.js'
import { form, submit, valuesOf } from './form.js'
import { button, notify, notifyFailure, WRITES } from './widgets.js'

/** The result of an action after which its dialog stays open. */
export const STAY = Symbol('stay')

/** @type {Map<string, HTMLDialogElement>} the dialogs with unsaved input, open or not, by their keys */
const drafts = new Map()
/** @type {WeakMap<HTMLDialogElement, string>} */
const addresses = new WeakMap()
/** @type {WeakSet<HTMLDialogElement>} */
const lasting = new WeakSet()

addEventListener('beforeunload', (event) => {
  if (drafts.size) event.preventDefault()
})
addEventListener('hashchange', () => {
  for (const element of document.querySelectorAll('dialog')) {
    if (!lasting.has(element) && addresses.get(element) !== location.hash) element.close()
  }
})
on('signed-out', () => {
  drafts.clear()
  for (const element of document.querySelectorAll('dialog')) element.close()
})

/** @type {(title: string, content: Content, isWide?: boolean) => HTMLDialogElement} */
function frame(title, content, isWide) {
  const element = h('dialog', { 'aria-label': title, class: isWide && 'wide' }, h('h2', '', title), content)
  element.onclose = () => {
    if (!element.open) element.remove()
  }
  return open(element)
}

/** @type {(element: HTMLDialogElement) => HTMLDialogElement} */
function open(element) {
  addresses.set(element, location.hash)
  if (!element.open) document.body.appendChild(element).showModal()
  return element
}

/**
 * Lets a dialog stay open when the address changes, because its content would be lost.
 *
 * @type {(element: HTMLDialogElement) => HTMLDialogElement}
 */
export function outlast(element) {
  lasting.add(element)
  return element
}

/**
 * For input outside of dialogs: asks before the page is closed, and reports its loss when `signal` ends its screen.
 *
 * @type {(subject: string, hasInput: () => boolean, signal: AbortSignal) => void}
 */
export function guardInput(subject, hasInput, signal) {
  addEventListener('beforeunload', (event) => hasInput() && event.preventDefault(), { signal })
  signal.addEventListener('abort', () => hasInput() && notify('warn', `${subject} was not saved.`))
}

/**
 * A dialog that only shows something.
 *
 * @type {(title: string, content: Content, isWide?: boolean) => HTMLDialogElement}
 */
export function inform(title, content, isWide) {
  const close = button('Close', () => element.close(), { autofocus: true })
  const element = frame(title, h('div', 'stack', content, h('div', 'actions', close)), isWide)
  element.onclick = ({ target }) => {
    if (target instanceof Element && target.closest('a[href^="#/"]')) element.close()
  }
  return element
}

/**
 * A dialog with a form. It closes when `action` succeeds, unless that returns `STAY`.
 *
 * @param {string} title
 * @param {Content} fields
 * @param {Content} buttons a string is the label of one button that writes
 * @param {Parameters<typeof form>[3]} action
 * @param {{ isWide?: boolean, keepsDraft?: boolean, key?: string }} [options] a draft with the same `key` opens instead
 */
export function ask(title, fields, buttons, action, { isWide = false, keepsDraft = true, key = title } = {}) {
  const draft = drafts.get(key)
  if (draft) return open(draft)

  let isFinished = false
  function finish() {
    isFinished = true
    drafts.delete(key)
    element.close()
  }
  const all = [typeof buttons === 'string' ? submit(buttons, WRITES) : buttons, button('Cancel', finish)]
  const content = form('stack', fields, all, async (values, pressed) => {
    try {
      if ((await action(values, pressed)) !== STAY) finish()
      else if (drafts.has(key)) open(element)
    } catch (error) {
      if (!element.open) notifyFailure(error)
      throw error
    }
  })
  const element = frame(title, content, isWide)
  const initial = JSON.stringify(valuesOf(content))
  const isChanged = () => JSON.stringify(valuesOf(content)) !== initial
  element.oninput = () => (keepsDraft && isChanged() ? drafts.set(key, element) : drafts.delete(key))
  element.addEventListener('close', () => {
    const wasLeft = !isFinished && !lasting.has(element) && addresses.get(element) !== location.hash
    if (wasLeft && !keepsDraft && isChanged()) notify('warn', `“${title}” was closed, and its input discarded.`)
    if (!drafts.has(key) || element.open) return
    const notice = notify(
      'warn',
      `“${title}” has unsaved input.`,
      button('Continue', () => open(element)),
    )
    element.addEventListener('focusin', () => notice.remove(), { once: true })
  })
  return element
}

/**
 * Asks before a change that cannot be undone, and reports `done` after it.
 *
 * @type {(question: string, effect: Content, verb: string, action: () => Promise<unknown>, done?: string) => void}
 */
export function confirm(question, effect, verb, action, done) {
  ask(question, h('p', '', effect), submit(verb, { ...WRITES, class: 'danger' }), async () => {
    await action()
    if (done) notify('good', done)
  })
}
