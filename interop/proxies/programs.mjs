// Starts a proxy with the settings of docs/operate/proxies.md. Only addresses and paths are replaced; the additions keep it within the sandbox.

import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

import { directory, launch, logTo } from '../support/sandbox.mjs'

const page = readFileSync(new URL('../../docs/operate/proxies.md', import.meta.url), 'utf8')

/** @type {(name: string, text: string) => string} */
function write(name, text) {
  writeFileSync(join(directory, name), text)
  return join(directory, name)
}

/**
 * Each function writes the blocks of a section to files, and returns the command.
 *
 * @type {Record<string, (blocks: string[]) => string[]>}
 */
const COMMANDS = {
  nginx([site]) {
    const folders = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path nginx-${kind};`)
    const settings = `daemon off; master_process off; pid nginx.pid; events {} http { access_log off; ${folders.join(' ')}\n${site}}`
    return ['nginx', '-p', directory, '-e', 'stderr', '-c', write('nginx.conf', settings)]
  },
  caddy([site]) {
    const file = write('Caddyfile', `{\nadmin off\nauto_https off\ndefault_bind 127.0.0.1\n}\n${site}`)
    return ['env', `XDG_CONFIG_HOME=${directory}`, `XDG_DATA_HOME=${directory}`, 'caddy', 'run', '--config', file]
  },
  traefik([settings, routes]) {
    write('banyan.yml', routes)
    return ['traefik', `--configFile=${write('traefik.yml', `${settings}global: { checkNewVersion: false, sendAnonymousUsage: false }`)}`]
  },
  haproxy: ([settings]) => ['haproxy', '-db', '-n', '500', '-f', write('haproxy.cfg', settings)],
}

/**
 * @param {string} name
 * @param {number} port
 * @param {import('../support/cluster.mjs').Node[]} nodes
 */
export function startProxy(name, port, nodes) {
  const section = page.split('\n### ').find((text) => text.toLowerCase().startsWith(`${name}\n`)) ?? assert.fail(`no section "${name}"`)
  const local = section
    .replace(/(?<=[ "]):?443\b/g, '127.0.0.1:443')
    .replaceAll(':443', `:${port}`)
    .replace(/10\.0\.0\.(\d):8080/g, (_, id) => new URL(nodes[id - 1].url).host)
    .replaceAll('db.example.org', 'localhost')
    .replace(/\/etc\/(tls|traefik)/g, directory)
  const [program, ...parameters] = COMMANDS[name]([...local.matchAll(/^```\w+\n([^]*?)^```/gm)].map(([, block]) => block))
  launch(program, parameters, logTo(name))
}
