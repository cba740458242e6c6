// A PostgreSQL of the check's own on loopback, with TLS and SCRAM, the database `iot` and its owner `banyan`.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

import { eventually } from '../support/check.mjs'
import { directory, freePort, launch, logTo, run } from '../support/sandbox.mjs'

export const PASSWORD = 'pässword of the sink'

/** PostgreSQL refuses to run as root. */
const isRoot = process.getuid?.() === 0
/** @type {(...command: string[]) => [string, string[]]} */
const asServer = (...command) => [
  'env',
  [...(isRoot ? ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups'] : []), ...command],
]

export class Postgres {
  /** @type {import('node:child_process').ChildProcess | undefined} */
  process
  home = mkdtempSync(join(tmpdir(), 'banyan-postgres-'))
  port = 0
  ca = join(this.home, 'ca.pem')

  /** Also writes the password to the file `pw`. */
  static async create() {
    const server = Object.assign(new Postgres(), { port: await freePort() })
    process.on('exit', () => rmSync(server.home, { recursive: true, maxRetries: 10 }))
    if (isRoot) await run('chown', ['65534', server.home])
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
