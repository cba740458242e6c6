// CouchDB, nginx and a node of Banyan, from PATH, on loopback. They end with the test file.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'

import { eventually } from '../../support/check.mjs'
import { startCluster } from '../../support/cluster.mjs'
import { directory, freePort, launch, logTo } from '../../support/sandbox.mjs'

/** @typedef {{ status: number, headers: Headers, text: string, json: any }} Answer */

/** @type {(name: string, text: string) => string} */
function writeFile(name, text) {
  writeFileSync(join(directory, name), text)
  return join(directory, name)
}

/** A server of the CouchDB protocol. */
export class Server {
  /**
   * @param {string} url
   * @param {Record<string, string>} credentials headers of every request
   */
  constructor(url, credentials = {}) {
    this.url = url
    this.credentials = credentials
  }

  /**
   * A `body` that is a string is sent as it is.
   *
   * @type {(method: string, path: string, body?: unknown, headers?: Record<string, string>) => Promise<Answer>}
   */
  async send(method, path, body, headers) {
    const response = await fetch(`${this.url}/${path}`, {
      method,
      headers: { Accept: 'application/json', 'Content-Type': 'application/json', ...this.credentials, ...headers },
      body: typeof body === 'string' ? body : JSON.stringify(body),
      redirect: 'manual',
      signal: AbortSignal.timeout(120_000),
    })
    const text = await response.text()
    return { status: response.status, headers: response.headers, text, json: parsed(text) }
  }

  /** @type {(method: string, path: string, body?: unknown) => Promise<any>} */
  async ok(method, path, body) {
    const { status, text, json } = await this.send(method, path, body)
    if (status >= 300) throw new Error(`${method} ${this.url}/${path}: ${status} ${text}`)
    return json
  }

  /** @param {string} name */
  create(name) {
    return eventually(() => this.ok('PUT', name))
  }
}

/** @param {string} text */
function parsed(text) {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

export async function startBanyan() {
  const [node] = await startCluster('banyan', 1)
  return Object.assign(new Server(`${node.url}/couch`), { node })
}

export const PASSWORD = 'correct-horse'

/** @param {string} user */
export const basic = (user) => ({ Authorization: `Basic ${btoa(`${user}:${PASSWORD}`)}` })

/** A node that refuses clients without credentials. */
export async function startSecuredBanyan() {
  const [node] = await startCluster('secured', 1, undefined, [`--admin-password-file=${writeFile('admin', PASSWORD)}`, '--allow-anonymous=false'])
  const api = new Server(`${node.url}/v1`, basic('admin'))
  /** @type {(name: string, rule: string) => Promise<void>} */
  async function addUser(name, rule) {
    await api.ok('PUT', `security/roles/${name}`, { rules: [rule] })
    await api.ok('PUT', `security/users/${name}`, { roles: [name], password: PASSWORD })
  }
  return Object.assign(new Server(`${node.url}/couch`, basic('admin')), { api, addUser })
}

/** Its databases have one shard, so that changes have one order, and are open to all. */
export async function startCouchDb() {
  const port = await freePort()
  const settings = `[couchdb]
database_dir = ${directory}/couchdb
view_index_dir = ${directory}/couchdb
file_compression = none
single_node = true
default_security = everyone
[cluster]
q = 1
n = 1
[chttpd]
bind_address = 127.0.0.1
port = ${port}
[admins]
admin = ${PASSWORD}
[log]
level = warning
`
  // Without a name, Erlang opens no port of its own.
  const flags = writeFile('vm.args', '+Bd -noinput +sbwt none +sbwtdcpu none +sbwtdio none\n')
  launch('env', [`COUCHDB_ARGS_FILE=${flags}`, 'couchdb', '-couch_ini', writeFile('couchdb.ini', settings)], logTo('couchdb'))
  const server = new Server(`http://127.0.0.1:${port}`, basic('admin'))
  await eventually(() => server.ok('GET', '_replicator'), 180)
  return server
}

/**
 * Starts nginx with nothing but `proxy_pass`, and returns its URL.
 *
 * @param {string} upstream
 */
export async function startNginx(upstream) {
  const port = await freePort()
  const folders = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path ${directory}/nginx-${kind};`)
  const settings = `daemon off; master_process off; pid ${directory}/nginx.pid; events {}
http { access_log off; ${folders.join(' ')} server { listen 127.0.0.1:${port}; location / { proxy_pass ${upstream}; } } }`
  launch('nginx', ['-e', 'stderr', '-c', writeFile('nginx.conf', settings)], logTo('nginx'))
  const proxy = new Server(`http://127.0.0.1:${port}`)
  await eventually(() => proxy.ok('GET', 'couch/'))
  return proxy.url
}
