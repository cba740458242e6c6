// Runs the commands of docs/operate/kubernetes.md.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { appendFileSync, readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'

import { directory } from '../../support/sandbox.mjs'
import { KUBECONFIG } from './control-plane.mjs'

const page = readFileSync(new URL('../../../docs/operate/kubernetes.md', import.meta.url), 'utf8')
symlinkSync(new URL('../../../ops', import.meta.url), join(directory, 'ops'))

/** As in one terminal, exported variables stay. */
const PRELUDE = `touch variables; source ./variables; trap 'export -p > variables' EXIT
kubectl() { [[ $1 == logs || $1 == port-forward ]] || command kubectl "$@"; }`

/** @param {string} script */
export async function shell(script) {
  const env = { PATH: process.env.PATH, HOME: directory, KUBECONFIG }
  const { stdout, stderr } = await promisify(execFile)('bash', ['-ec', `${PRELUDE}\n${script}`], {
    cwd: directory,
    env,
    timeout: 300_000,
  })
  appendFileSync(join(directory, 'terminal.log'), `$ ${script}\n${stderr}${stdout}\n`)
  return stdout
}

/**
 * The blocks of commands beneath a heading.
 *
 * @param {string} heading
 */
export function commands(heading) {
  const section = page.split('\n## ').find((text) => text.startsWith(`${heading}\n`)) ?? assert.fail(`no section "${heading}"`)
  return [...section.matchAll(/^```sh\n([^]*?)^```/gm)].map(([, block]) => block)
}
