// Versions of a value side by side, with their differences marked.

import { h } from './dom.js'
import { code } from './message.js'

/** Above this number of lines, one mark covers all differences. */
const MARKS_MAX = 500

/** @type {(text: string, other: string) => Content} */
function marked(text, other) {
  const [lines, others] = [text, other].map((each) => `${each}\n`.split(/(?<=\n)/))
  if (lines.length === others.length && lines.length <= MARKS_MAX) {
    return lines.map((line, index) => (line === others[index] ? line : h('mark', '', line)))
  }
  const shorter = Math.min(lines.length, others.length)
  let [head, tail] = [0, 0]
  while (head < shorter && lines[head] === others[head]) head++
  while (head + tail < shorter && lines.at(-1 - tail) === others.at(-1 - tail)) tail++
  const end = lines.length - tail
  return [lines.slice(0, head).join(''), h('mark', '', lines.slice(head, end).join('')), lines.slice(end).join('')]
}

/**
 * The first version is compared with the second, and all others with the first.
 *
 * @param {{ title: Content, text: string, action?: Content }[]} versions
 */
export function sideBySide(versions) {
  const columns = versions.map(({ title, text, action }, index) => {
    const other = versions[index === 0 ? 1 : 0]?.text ?? text
    return h('div', 'version', h('div', 'label row', title), code(marked(text, other)), action && h('div', 'row', action))
  })
  return h('div', 'versions', columns)
}
