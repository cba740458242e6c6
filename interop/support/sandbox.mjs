// The directory, ports and processes of one check. The processes end with it; after a failure the directory stays.

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, openSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'

import { PATIENCE_MS } from './check.mjs'

/** @import { ChildProcess, StdioOptions } from 'node:child_process' */

export const directory = mkdtempSync(join(tmpdir(), 'banyan-interop-'))

// The user's settings and token are for another cluster.
export const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('BANYAN')))
/** @type {ChildProcess[]} */
const children = []
let nextPort = Number(process.env.PORT ?? 30000)

for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))
process.on('exit', (code) => {
  for (const child of children) child.kill('SIGKILL')
  if (code === 0) rmSync(directory, { recursive: true, maxRetries: 5 })
  else console.error(`logs and data are in ${directory}`)
})

/** @returns {Promise<number>} */
export async function freePort() {
  const port = nextPort++
  const server = createServer().listen(port, '127.0.0.1')
  return once(server, 'listening').then(() => once(server.close(), 'close').then(() => port), freePort)
}

/** @type {(name: string) => StdioOptions} */
export function logTo(name) {
  const log = openSync(join(directory, `${name}.log`), 'a')
  return ['ignore', log, log]
}

/** @type {(program: string, parameters: string[], stdio: StdioOptions, variables?: Record<string, string>) => ChildProcess} */
export function launch(program, parameters, stdio, variables = {}) {
  const child = spawn(program, parameters, { cwd: directory, env: { ...env, ...variables }, stdio })
  child.on('exit', (code, signal) => {
    if (code !== 0 && signal !== 'SIGKILL') throw new Error(`${program} ${parameters.join(' ')} ended with ${code ?? signal}`)
  })
  children.push(child)
  return child
}

/** @param {ChildProcess | undefined} child */
export async function kill(child) {
  if (child?.kill('SIGKILL')) await once(child, 'exit')
}

/** @type {(program: string, parameters: string[]) => Promise<string>} */
export async function run(program, parameters) {
  return (await promisify(execFile)(program, parameters, { cwd: directory, env, timeout: PATIENCE_MS })).stdout
}
