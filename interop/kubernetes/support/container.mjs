// Runs the command of a pod's container in namespaces of its own.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { dirname } from 'node:path'
import { json } from 'node:stream/consumers'

import { logTo, run } from '../../support/sandbox.mjs'
import { HOSTS_FILE } from './network.mjs'

/** @typedef {{ exitCode: Promise<number>, isRunning: () => boolean, signal: (name: string) => void }} Container */

const programs = dirname(await run('sh', ['-c', 'command -v banyan']))

/** @type {(pod: any, address: string, folders: Record<string, string>) => Promise<Container>} */
export async function startContainer({ metadata, spec }, address, folders) {
  const [{ command, args = [], env = [], volumeMounts, securityContext }] = spec.containers
  /** @type {Record<string, string>} */
  const variables = { PATH: '/programs:/usr/bin' }
  /** @param {string} text */
  const expand = (text) => text.replace(/\$\((\w+)\)/g, (all, name) => variables[name] ?? all)
  for (const { name, value, valueFrom } of env) {
    variables[name] = valueFrom ? metadata[valueFrom.fieldRef.fieldPath.replace('metadata.', '')] : expand(value)
  }
  const mounts = [
    ...['/usr', '/lib', '/lib64'].map((path) => ['--ro-bind-try', path, path]),
    ['--ro-bind', programs, '/programs'],
    ['--ro-bind', HOSTS_FILE, '/etc/hosts'],
  ]
  for (const { name, mountPath, readOnly } of volumeMounts)
    mounts.push([readOnly ? '--ro-bind' : '--bind', folders[name], mountPath])
  const { runAsUser, runAsGroup, fsGroup } = spec.securityContext
  const parameters = [
    `netns exec ${address} bwrap --unshare-pid --as-pid-1 --info-fd 3 --proc /proc --dev /dev --clearenv`.split(' '),
    // Otherwise only root could enter the parents of a mount.
    mounts.map((mount) => ['--dir', dirname(mount[2]), ...mount]),
    securityContext.readOnlyRootFilesystem ? ['--remount-ro', '/'] : [],
    Object.entries(variables).map((variable) => ['--setenv', ...variable]),
    `setpriv --reuid=${runAsUser} --regid=${runAsGroup} --groups=${fsGroup} --no-new-privs`.split(' '),
    [...command, ...args].map(expand),
  ]
  const child = spawn('ip', parameters.flat(2), { stdio: [.../** @type {any[]} */ (logTo(metadata.name)), 'pipe'] })
  const exitCode = once(child, 'exit').then(([code]) => code)
  const info = /** @type {any} */ (await json(/** @type {any} */ (child.stdio[3])))
  const isRunning = () => child.exitCode === null
  return { exitCode, isRunning, signal: (name) => void (isRunning() && process.kill(info['child-pid'], name)) }
}
