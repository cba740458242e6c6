// Creates and updates elements. All text reaches the page through this module, and always as text.

/** Characters that are invisible, or change the order of their neighbours. */
const HIDDEN = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}\u200b\u2060\ufeff]/gu
const HANDLERS = /** @type {const} */ (['onclick', 'onchange'])

/** @typedef {Record<string, string | number | boolean | null | undefined | ((event: never) => unknown)>} Attributes */

/** @type {(text: string, keepsLines?: boolean) => string} */
export const visible = (text, keepsLines = false) =>
  text.replace(HIDDEN, (hidden) =>
    keepsLines && '\n\t'.includes(hidden) ? hidden : `‹U+${hidden.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}›`,
  )

/** @type {(content: Content, keepsLines: boolean) => Node[]} */
function nodesOf(content, keepsLines) {
  if (Array.isArray(content)) return content.flatMap((part) => nodesOf(part, keepsLines))
  if (content instanceof Node) return [content]
  // Absent content keeps its place, so that `render` pairs its neighbours with their former selves.
  return [new Text(content || content === 0 ? visible(String(content), keepsLines) : '')]
}

/** @type {(element: Element, name: string, value: string) => void} */
function setAttribute(element, name, value) {
  // The content security policy forbids the attribute, but not the property.
  if (name === 'style' && element instanceof HTMLElement) element.style.cssText = value
  else element.setAttribute(name, value)
}

/** @type {<E extends Element>(element: E, attributes: Attributes, content: Content) => E} */
export function fill(element, attributes, content) {
  for (const [name, value] of Object.entries(attributes)) {
    if (value === undefined || value === null || (value === false && !name.startsWith('aria-'))) continue
    if (typeof value === 'function' || name === 'value' || name === 'checked') Object.assign(element, { [name]: value })
    else setAttribute(element, name, visible(String(value)))
  }
  element.append(...nodesOf(content, element.matches('pre, mark')))
  return element
}

/**
 * Creates an element. A string in place of the attributes is its class.
 *
 * @type {<T extends keyof HTMLElementTagNameMap>(tag: T, attributes?: Attributes | string, ...content: Content[]) => HTMLElementTagNameMap[T]}
 */
export const h = (tag, attributes = {}, ...content) =>
  fill(document.createElement(tag), typeof attributes === 'string' ? { class: attributes || null } : attributes, content)

/**
 * Makes `parent` show `content`. Existing elements are changed rather than replaced, so focus, selected text and scroll
 * positions survive; the new elements are only their pattern.
 *
 * @type {(parent: Element, ...content: Content[]) => void}
 */
export function render(parent, ...content) {
  const present = [...parent.childNodes]
  const wanted = nodesOf(content, false)
  for (const [index, pattern] of wanted.entries()) {
    const node = present[index]
    if (!node) parent.append(pattern)
    else if (node.nodeName !== pattern.nodeName) node.replaceWith(pattern)
    else if (node instanceof Element && pattern instanceof Element) update(node, pattern)
    else if (node.nodeValue !== pattern.nodeValue) node.nodeValue = pattern.nodeValue
  }
  for (const surplus of present.slice(wanted.length)) surplus.remove()
}

/** @type {(element: Element, pattern: Element) => void} */
function update(element, pattern) {
  for (const name of element.getAttributeNames()) if (!pattern.hasAttribute(name)) element.removeAttribute(name)
  for (const name of pattern.getAttributeNames()) {
    const value = pattern.getAttribute(name) ?? ''
    if (element.getAttribute(name) !== value) setAttribute(element, name, value)
  }
  for (const name of HANDLERS) Reflect.set(element, name, Reflect.get(pattern, name))
  if (element instanceof HTMLInputElement && pattern instanceof HTMLInputElement) element.checked = pattern.checked
  render(element, [...pattern.childNodes])
}

/**
 * An element of `index.html`.
 *
 * @param {string} id
 */
export const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id))
