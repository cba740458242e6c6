// Fields, and forms that show a refusal beside the field that it is about.

import { explain, hasStatus, Problem } from '../net/api.js'
import { h } from './dom.js'
import { code } from './message.js'
import { gate } from './widgets.js'

/** @typedef {Record<string, string>} Values the text of each field by its name; a checkbox has `on` or is absent */

/** Of the names of controls. Without it, a control such as `contains` would hide the member of that name of its form. */
const PREFIX = '_'

let fieldCount = 0

/**
 * A labelled input; with `rows` a text area, and with `options` a choice of values with their labels.
 *
 * @param {string} label
 * @param {string} name the name of the member or parameter in the HTTP interface, by which refusals find the field
 * @param {string | number | null | undefined} value
 * @param {{ hint?: string, options?: Record<string, string>, rows?: number, type?: string, min?: number, placeholder?: string,
 *   autocomplete?: string, class?: string, required?: boolean, readonly?: boolean, autofocus?: boolean }} [settings]
 */
export function field(label, name, value, { hint, options, ...rest } = {}) {
  const id = `field-${++fieldCount}`
  const attributes = {
    id,
    name: PREFIX + name,
    'aria-describedby': `${id}-help`,
    autocomplete: 'off',
    autocapitalize: 'off',
    spellcheck: 'false',
    ...rest,
  }
  const choices = Object.entries(options ?? {}).map(([value, text]) => h('option', { value }, text))
  const control = h(options ? 'select' : rest.rows ? 'textarea' : 'input', attributes, choices)
  control.value = String(value ?? '')
  return h(
    'div',
    'field',
    h('label', { for: id }, label),
    control,
    h('div', { id: `${id}-help`, class: 'hint' }, hint && h('div', '', hint)),
  )
}

/** @type {(label: string, name: string, checked?: boolean) => HTMLElement} */
export const checkbox = (label, name, checked) =>
  h('label', 'check', h('input', { type: 'checkbox', name: PREFIX + name, checked }), label)

/** @type {(...fields: Content[]) => HTMLElement} */
export const beside = (...fields) => h('div', 'beside', fields)

/** @type {(text: string) => string[]} */
export const lines = (text) =>
  text
    .split('\n')
    .map((line) => line.trim())
    .filter(Boolean)

/**
 * Parses lines of `NAME=VALUE`.
 *
 * @type {(values: Values, field: string) => [string, string][]}
 */
export const pairs = (values, field) =>
  values[field]
    .split('\n')
    .filter(Boolean)
    .map((line) => {
      const at = line.indexOf('=')
      if (at < 0) throw new Problem({ field, detail: `“${line}” has no equals sign. Write NAME=VALUE.` })
      return [line.slice(0, at), line.slice(at + 1)]
    })

/** @type {(form: HTMLFormElement) => Values} */
export const valuesOf = (form) =>
  Object.fromEntries([...new FormData(form)].map(([name, value]) => [name.slice(PREFIX.length), String(value)]))

/**
 * The field that a refusal is about: the one that it names, or the first whose name occurs in its text.
 *
 * @type {(form: HTMLFormElement, problem: Problem['body']) => HTMLInputElement | HTMLTextAreaElement | undefined}
 */
function fieldOf(form, { field, type = '', detail = '', status }) {
  const words = status === 400 ? (`${type} ${detail}`.toLowerCase().match(/\w+/g) ?? []) : []
  const named = [field ?? '', ...words.flatMap((word) => [word, `${word}s`])].map((name) =>
    form.elements.namedItem(PREFIX + name),
  )
  const controls = named.filter((each) => each instanceof HTMLInputElement || each instanceof HTMLTextAreaElement)
  return controls.find((control) => control.closest('.field'))
}

/**
 * Replaces the error that `form` shows; without `error`, removes it.
 *
 * @type {(form: HTMLFormElement, error?: unknown) => void}
 */
export function showError(form, error) {
  form.querySelector('.error')?.remove()
  form.querySelector('[aria-invalid]')?.removeAttribute('aria-invalid')
  if (!error) return
  const problem = error instanceof Problem ? error.body : {}
  const control = fieldOf(form, problem)
  const message = h('div', { class: control ? 'error' : 'error note bad', role: 'alert' }, explain(error))
  if (control) {
    control.closest('details')?.setAttribute('open', '')
    control.nextElementSibling?.prepend(message)
    control.ariaInvalid = 'true'
    control.focus()
    if (problem.line) message.append(markMistake(control, problem.line, problem.column ?? 1))
  } else {
    form.querySelector('.actions')?.before(message)
  }
  message.scrollIntoView({ block: 'nearest' })
}

/**
 * Moves the caret to a mistake, and returns its line with a mark.
 *
 * @type {(control: HTMLInputElement | HTMLTextAreaElement, line: number, column: number) => HTMLElement}
 */
function markMistake(control, line, column) {
  const all = control.value.split(/(?<=\n)/)
  const characters = [...(all[line - 1] ?? '').trimEnd()]
  const before = characters.slice(0, column - 1).join('')
  const offset = all.slice(0, line - 1).join('').length + before.length
  control.setSelectionRange(offset, offset)
  return code(`${line}: ${before}`, h('mark', '', characters[column - 1] ?? ' '), characters.slice(column).join(''))
}

/**
 * A button that submits its form. The action of the form receives its label.
 *
 * @type {(label: string, attributes?: import('./dom.js').Attributes) => HTMLButtonElement}
 */
export const submit = (label, attributes) => gate(h('button', { class: 'primary', ...attributes }, label))

/** @type {(kind: string, fields: Content, buttons: Content, action: (values: Values, pressed: string) => unknown) => HTMLFormElement} */
export function form(kind, fields, buttons, action) {
  const element = h('form', kind, fields, h('div', 'actions', buttons))
  element.onsubmit = async (event) => {
    event.preventDefault()
    const pressed = event.submitter
    if (!(pressed instanceof HTMLButtonElement) || element.querySelector('[aria-busy]')) return
    if (pressed.ariaDisabled) return showError(element, pressed.title)
    showError(element)
    pressed.ariaBusy = 'true'
    try {
      await action(valuesOf(element), pressed.textContent)
    } catch (error) {
      if (hasStatus(error, 403)) refuse(pressed, explain(error))
      showError(element, error)
    }
    pressed.ariaBusy = null
  }
  // Other input may be permitted.
  element.oninput = () => element.querySelectorAll('button').forEach((button) => refuse(button, ''))
  element.onkeydown = (event) => {
    if (event.key !== 'Enter' || !(event.ctrlKey || event.metaKey)) return
    event.preventDefault()
    element.requestSubmit(element.querySelector('.actions')?.querySelector('button'))
  }
  return element
}

/** @type {(button: HTMLButtonElement, reason: string) => void} */
function refuse(button, reason) {
  button.dataset.refusal = reason
  gate(button)
}
