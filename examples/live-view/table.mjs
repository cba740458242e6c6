// A copy of the rows of a view, shown in a section of the page.

/** @typedef {{key: number, value: number}} Row temperature and load */

export class Table {
  /** @type {Map<string, Row[]>} */
  #rows = new Map()
  #updates = 0
  #frame = 0
  #id

  /** @param {string} id of the section */
  constructor(id) {
    this.#id = id
  }

  /**
   * @param {string} topic
   * @param {Row[]} rows all that the topic now has
   */
  set(topic, rows) {
    if (rows.length > 0) this.#rows.set(topic, rows)
    else this.#rows.delete(topic)
    this.#updates += 1
    this.#drawSoon()
  }

  clear() {
    this.#rows.clear()
    this.#drawSoon()
  }

  /**
   * @param {'connecting to' | 'live from'} state
   * @param {string} node
   */
  showStatus(state, node) {
    this.#find('').classList.toggle('live', state === 'live from')
    this.#find('.status').textContent = `${state} ${node}`
  }

  /** @param {string} selector */
  #find(selector) {
    return /** @type {Element} */ (document.querySelector(`#${this.#id} ${selector}`))
  }

  #drawSoon() {
    if (this.#frame) return
    this.#frame = requestAnimationFrame(() => {
      this.#frame = 0
      const rows = [...this.#rows].flatMap(([topic, rows]) => rows.map((row) => ({ topic, ...row })))
      rows.sort((a, b) => b.key - a.key || (a.topic < b.topic ? 1 : -1))
      this.#find('tbody').replaceChildren(...rows.map(toElement))
      this.#find('footer').textContent = `Rows: ${rows.length} · Updates: ${this.#updates.toLocaleString('en')}`
    })
  }
}

/** @param {Row & {topic: string}} row */
function toElement({ topic, key, value }) {
  const element = document.createElement('tr')
  const meter = Object.assign(document.createElement('meter'), { min: 75, max: 100, optimum: 75, low: 79, high: 92, value: key })
  meter.ariaHidden = 'true'
  for (const content of [topic, String(value), key.toFixed(1), meter]) element.insertCell().append(content)
  return element
}
