// Random faults of nodes and links.

import { randomInt } from 'node:crypto'

import { ticks } from '../../support/check.mjs'

/** @import { Node } from '../../support/cluster.mjs' */
/** @import { Link } from './link.mjs' */
/** @typedef {() => unknown} Repair */

const ROUND_S = 10

/** @type {<T>(items: T[]) => T} */
export const pick = (items) => items[randomInt(items.length)]

/** @type {(nodes: Node[]) => Promise<Repair>} */
async function kill(nodes) {
  await Promise.all(nodes.map((node) => node.kill()))
  return () => Promise.all(nodes.map((node) => node.start()))
}

/** @type {(node: Node) => Repair} */
function pause(node) {
  node.process?.kill('SIGSTOP')
  return () => node.process?.kill('SIGCONT')
}

/** @type {(links: Link[], outage: 'cut' | 'mute') => Repair} */
function interrupt(links, outage) {
  for (const link of links) link[outage]()
  return () => links.forEach((link) => link.heal())
}

/**
 * Replaces one fault by another every 10 s, and repairs the last. Returns how often each occurred.
 *
 * @type {(clusters: Node[][], jobLinks: Link[], clientLinks: Link[], seconds: number) => Promise<string>}
 */
export async function injectFaults(clusters, jobLinks, clientLinks, seconds) {
  const faults = Object.entries({
    'node killed': () => kill([pick(clusters.flat())]),
    'cluster killed': () => kill(pick(clusters)),
    'node paused': () => pause(pick(clusters.flat())),
    'link cut': () => interrupt([pick(jobLinks)], 'cut'),
    'link muted': () => interrupt([pick(jobLinks)], 'mute'),
    'all links cut': () => interrupt(jobLinks, 'cut'),
    'PouchDB offline': () => interrupt([pick(clientLinks)], 'cut'),
  }).map(([name, inject]) => ({ name, inject, count: 0 }))

  const rounds = Math.ceil(seconds / ROUND_S)
  /** @type {Repair | undefined} */
  let repair
  for await (const round of ticks(rounds, ROUND_S * 1000)) {
    await repair?.()
    if (round === rounds - 1) break
    const fault = pick(faults)
    fault.count++
    repair = await fault.inject()
  }
  return faults.map(({ name, count }) => `${count} ${name}`).join(', ')
}
