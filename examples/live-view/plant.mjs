// The view, and 48 simulated machines that write into it.

import { randomInt } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'

export const VIEW = { filter: 'plant/+/+', where: '$.temp >= 80', key: '$.temp', value: '$.load' }

const ATTEMPTS_MAX = 30
const MACHINES = ['east', 'north', 'west'].flatMap((hall) =>
  ['dryer', 'mill', 'press', 'pump'].flatMap((kind) => [1, 2, 3, 4].map((number) => `plant/${hall}/${kind}-${number}`)),
)

/**
 * Sends a request to one node after the other until one serves it.
 *
 * @type {(nodes: string[], method: string, path: string, body?: unknown) => Promise<any>}
 */
export async function call(nodes, method, path, body) {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const request = { method, headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) }
    const response = await fetch(`http://${nodes[attempt % nodes.length]}/v1/${path}`, request).catch(() => undefined)
    if (response?.ok) return response.json()
    if (response && response.status < 500) throw new Error(`${method} ${path}: ${await response.text()}`)
    await sleep(200)
  }
  throw new Error(`none of ${nodes} is available: start \`banyan playground\``)
}

/**
 * Changes `count` different machines: a new reading, or now and then a deletion.
 *
 * @type {(nodes: string[], count: number) => Promise<void>}
 */
export async function change(nodes, count) {
  const unchanged = [...MACHINES]
  const then = Array.from({ length: count }, () => {
    const [topic] = unchanged.splice(randomInt(unchanged.length), 1)
    const json = { temp: randomInt(200, 1000) / 10, load: randomInt(40, 101) }
    return randomInt(50) === 0 ? { delete: { topic } } : { put: { topic, json } }
  })
  await call(nodes, 'POST', 'transactions', { then })
}
