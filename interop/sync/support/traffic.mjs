// Measures what jobs send over links.

import assert from 'node:assert/strict'

import { eventually } from '../../support/check.mjs'

/** @import { Link } from './link.mjs' */

// An idle job only follows the feed, reads its checkpoint and compares digests.
const IDLE = /^GET \/couch\/home\/?(\?|$|_local\/)|\/_changes/

/**
 * Returns a function that describes the traffic since this call.
 *
 * @type {(links: Link[]) => () => string}
 */
export function meter(links) {
  const read = () => links.reduce(([a, b, c], { out, back, requests }) => [a + out.bytes, b + back.bytes, c + requests.length], [0, 0, 0])
  const start = read()
  return () => {
    const [sent, received, requests] = read().map((count, index) => count - start[index])
    return `${sent} bytes sent, ${received} received, ${requests} requests`
  }
}

/**
 * Waits until the links have carried no revision and no new checkpoint for `seconds`, and describes the traffic of that time.
 *
 * @type {(links: Link[], seconds: number) => Promise<string>}
 */
export function silence(links, seconds) {
  const work = () => links.flatMap(({ requests }) => requests).filter((request) => !IDLE.test(request))
  const begin = () => ({ time: Date.now(), count: work().length, traffic: meter(links) })
  let quiet = begin()
  return eventually(() => {
    if (work().length !== quiet.count) quiet = begin()
    assert(Date.now() - quiet.time >= seconds * 1000, `the links are not silent: ${work().slice(-5)}`)
    return quiet.traffic()
  }, seconds + 120)
}
