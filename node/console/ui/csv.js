// Files of CSV (RFC 4180) that are safe to open in a spreadsheet.

import { saveFile } from '../net/lists.js'
import { render } from './dom.js'
import { counted } from './format.js'
import { button, notify } from './widgets.js'

/** A spreadsheet would run such a text as a formula, also after it has trimmed it. */
const FORMULA = /^([\t\r\n]|\s*[=+\-@])/

/** @type {(text: string) => string} */
export const quoted = (text) => `"${FORMULA.test(text) ? "'" : ''}${text.replaceAll('"', '""')}"`

/** @type {(name: string, titles: string[], records: unknown[][]) => void} the texts in `records` must be `quoted` */
export function saveCsv(name, titles, records) {
  // Without the byte order mark, Excel does not read UTF-8.
  saveFile(name, 'text/csv', [`\ufeff${titles.map(quoted)}\r\n`, ...records.map((fields) => `${fields}\r\n`)])
}

/**
 * Runs `read` beside a notice that counts what it has read, and can stop it.
 *
 * @type {<T>(noun: string, signal: AbortSignal, read: (signal: AbortSignal, progress: (count: number) => void) => Promise<T>) => Promise<T>}
 */
export function exporting(noun, signal, read) {
  const stopped = new AbortController()
  const notice = notify(
    'plain',
    'Exporting…',
    button('Stop', () => stopped.abort()),
  )
  const progress = (/** @type {number} */ count) => render(notice.children[0], `Exporting… ${counted(count, noun)} so far.`)
  return read(AbortSignal.any([signal, stopped.signal]), progress).finally(() => notice.remove())
}
