// The addresses of the playground's nodes, and the generated secrets in the working directory.

import { existsSync, readFileSync } from 'node:fs'

export const NODES = ['mqtt://127.0.0.1:1883', 'mqtt://127.0.0.1:1884', 'mqtt://127.0.0.1:1885']

/** @param {string} file */
const read = (file) => (existsSync(`secrets/${file}`) ? readFileSync(`secrets/${file}`, 'utf8').trim() : '')

/** `apply` writes a file for each secret, and `user import` one table for all. @param {string} name */
export function secret(name) {
  const imported = read('imported.csv').split(/\r?\n/)
  const found = read(name) || imported.find((row) => row.startsWith(`${name},`))?.slice(name.length + 1)
  if (!found)
    throw new Error(
      `secrets/${name} is missing: apply fleet.toml to a new cluster, and run this program in the folder of that file`,
    )
  return found
}
