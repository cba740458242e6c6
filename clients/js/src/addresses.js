// The choice of the next node, and the pause before it.

import { check } from './errors.js'

/** @import { ConnectOptions } from '../index.js' */

const FIRST_PAUSE_MS = 200
const PAUSE_MS_MAX = 30_000

/** @type {(address: string, options: ConnectOptions) => URL} */
function urlOf(address, { mqtt: further }) {
  const text = /:\/\//.test(address) ? address : `mqtt://${address ?? ''}`
  const schemes = globalThis.process?.versions?.node ? /^(mqtt|ws)s?:..[^/]/ : /^wss?:/
  check(
    schemes.test(text) && URL.canParse(text),
    `${text.replace(/[^/]*@/, '')} is not an address: use ws://HOST:8080/mqtt, in Node.js also mqtt://HOST:1883`,
  )
  const url = new URL(text)
  // A store belongs to `username`.
  check(!url.username && !further?.username, 'use the options username and password')
  check(!(further?.ca || further?.cert) || /^(mqtt|ws)s/.test(text), 'TLS needs mqtts:// or wss://')
  if (url.pathname === '/') url.pathname = '/mqtt'
  return url
}

export class Addresses {
  #urls
  #turn
  #pause = FIRST_PAUSE_MS
  /** @type {Map<string, string>} the last failure of each host */
  #problems = new Map()
  /** Ends the present pause. */
  wake = () => {}

  /**
   * @param {string[]} addresses
   * @param {ConnectOptions} options
   */
  constructor(addresses, options) {
    this.#urls = (addresses.length ? addresses : ['']).map((address) => urlOf(address, options))
    this.#turn = Math.floor(Math.random() * this.#urls.length)
  }

  next() {
    return this.#urls[this.#turn++ % this.#urls.length]
  }

  succeeded() {
    this.#problems.clear()
    this.#pause = FIRST_PAUSE_MS
  }

  /** @type {(url: URL, problem: string) => void} */
  failed(url, problem) {
    this.#problems.set(url.host, problem)
  }

  /** @param {string} problem */
  allHave(problem) {
    return this.#urls.every(({ host }) => this.#problems.get(host) === problem)
  }

  get problem() {
    return [...this.#problems].map((parts) => parts.join(': ')).join('; ') || 'timeout'
  }

  /** @returns {Promise<void>} after a random time, whose limit doubles with each call */
  pause() {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, Math.random() * this.#pause)
      this.wake = () => resolve(clearTimeout(timer))
      this.#pause = Math.min(2 * this.#pause, PAUSE_MS_MAX)
    })
  }
}
