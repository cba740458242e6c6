// The addresses of the playground's nodes, and the secrets that `apply` has generated.

import { existsSync, readFileSync } from 'node:fs'

export const NODES = ['mqtt://127.0.0.1:1883', 'mqtt://127.0.0.1:1884', 'mqtt://127.0.0.1:1885']

/** @param {string} name */
export function secret(name) {
  const file = new URL(`secrets/${name}`, import.meta.url)
  if (!existsSync(file)) throw new Error(`secrets/${name} is missing: apply fleet.toml first, as the tutorial shows`)
  return readFileSync(file, 'utf8').trim()
}
