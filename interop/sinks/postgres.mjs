// A PostgreSQL of the check's own on loopback, with TLS and SCRAM, the database `iot` and its owner `banyan`.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

import { becomes, eventually } from '../support/check.mjs'
import { directory, freePort, launch, logTo, run } from '../support/sandbox.mjs'

export const PASSWORD = 'pässword of the sink'

/** The columns of a table that a sink creates. With `--state` it has `STATE_COLUMNS`. */
export const COLUMNS = `time timestamptz NOT NULL, revision bigint, ordinal bigint, topic text, kind text NOT NULL, publisher text,
  payload bytea, json jsonb, properties jsonb`
export const STATE_COLUMNS = `${COLUMNS}, sink text NOT NULL, pass bigint NOT NULL, PRIMARY KEY (topic)`

/** PostgreSQL and PgBouncer refuse to run as root. */
const isRoot = process.getuid?.() === 0
/** @type {(...command: string[]) => [string, string[]]} */
const asServer = (...command) => [
  'env',
  [...(isRoot ? ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups'] : []), ...command],
]

/**
 * Runs psql with a URL, the password, and none of the user's certificates.
 *
 * @type {(url: string, statement: string, ca?: string) => Promise<string>}
 */
export async function psqlAt(url, statement, ca = 'none') {
  const variables = [`PGPASSWORD=${PASSWORD}`, `PGSSLROOTCERT=${ca}`, 'PGSSLCERT=none', 'PGGSSENCMODE=disable']
  return (await run('env', [...variables, 'psql', '-XAtqw', '-c', statement, url])).trim()
}

export class Postgres {
  /** @type {import('node:child_process').ChildProcess | undefined} */
  process
  home = mkdtempSync(join(tmpdir(), 'banyan-postgres-'))
  port = 0
  ca = join(this.home, 'ca.pem')

  /** A server without data, which has not started yet. */
  static async prepare() {
    const server = Object.assign(new Postgres(), { port: await freePort() })
    process.on('exit', () => rmSync(server.home, { recursive: true, maxRetries: 10 }))
    if (isRoot) await run('chown', ['65534', server.home])
    return server
  }

  /** Also writes the password to the file `pw`. */
  static async create() {
    const server = await Postgres.prepare()
    const certificate = 'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2'
    await server.shell(`
      initdb --no-sync -U admin -E UTF8 --locale C --auth-local trust --auth-host scram-sha-256 data
      ${certificate} -subj /CN=ca -keyout ca.key -out ca.pem
      ${certificate} -subj /CN=localhost -keyout data/server.key -out data/server.crt -CA ca.pem -CAkey ca.key \\
        -addext subjectAltName=DNS:localhost -addext basicConstraints=CA:FALSE`)
    await server.start()
    await server.sql(`CREATE USER banyan PASSWORD '${PASSWORD}'`, 'postgres')
    await server.sql('CREATE DATABASE iot OWNER banyan', 'postgres')
    writeFileSync(join(directory, 'pw'), `${PASSWORD}\n`)
    return server
  }

  /** Starts a read-only server that replicates this one. */
  async startStandby() {
    const standby = await Postgres.prepare()
    await standby.shell(`pg_basebackup --no-sync --checkpoint fast -R -h ${this.home} -p ${this.port} -U admin -D data`)
    await standby.start()
    return standby
  }

  /**
   * Starts PgBouncer with transaction pooling in front of this server. Returns the URL of the database there.
   *
   * @param {number} size the number of its connections to the server
   */
  async startPooler(size) {
    const port = await freePort()
    const settings = `[databases]
iot = host=127.0.0.1 port=${this.port}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = ${port}
unix_socket_dir =
auth_type = scram-sha-256
auth_file = users
pool_mode = transaction
default_pool_size = ${size}`
    await this.shell(`echo '${settings}' > pooler.ini; echo '"banyan" "${PASSWORD}"' > users`)
    launch(...asServer('env', '-C', this.home, 'pgbouncer', 'pooler.ini'), logTo('pgbouncer'))
    const url = `postgres://banyan@127.0.0.1:${port}/iot?sslmode=disable`
    await eventually(() => psqlAt(url, 'SELECT'))
    return url
  }

  /**
   * Returns when new connections have the settings.
   *
   * @param {Record<string, string>} settings
   */
  async configure(settings) {
    const changes = Object.entries(settings).flatMap(([name, value]) => ['-c', `ALTER SYSTEM SET ${name} = '${value}'`])
    await this.psql([...changes, '-c', 'SELECT pg_reload_conf()'])
    const current = Object.keys(settings).map((name) => `current_setting('${name}')`)
    await becomes(() => this.sql(`SELECT ${current}`), Object.values(settings).join('|'))
  }

  /** @param {string} script runs in its folder */
  shell(script) {
    return run(...asServer('env', '-C', this.home, 'bash', '-ec', script))
  }

  async start(hasTls = true) {
    const settings = ['-D', 'data', '-h', '127.0.0.1', '-p', String(this.port), '-k', this.home, '-c', `ssl=${hasTls}`]
    this.process = launch(...asServer('env', '-C', this.home, 'postgres', ...settings), logTo('postgres'))
    await eventually(() => this.sql('SELECT', 'postgres'))
  }

  /** Like a crash: the next start recovers from the log. */
  async stop() {
    const server = this.process ?? assert.fail()
    server.kill('SIGQUIT')
    await once(server, 'exit')
  }

  /** @param {string[]} parameters */
  psql(parameters, database = 'iot') {
    return run('psql', [
      '-XAtq',
      '-v',
      'ON_ERROR_STOP=1',
      '-h',
      this.home,
      '-p',
      String(this.port),
      '-U',
      'admin',
      ...parameters,
      database,
    ])
  }

  /** @param {string} statements */
  async sql(statements, database = 'iot') {
    return (await this.psql(['-c', statements], database)).trim()
  }

  /** @param {string} query */
  async count(query) {
    return Number(await this.sql(`SELECT count(*) FROM ${query}`))
  }
}
