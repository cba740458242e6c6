// PostgreSQL as it is deployed: behind a pooler, with the certificates of its manual, and with a standby. psql is the reference.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { join } from 'node:path'

import { becomes, eventually, range, step } from '../support/check.mjs'
import { startCluster, untilUpgraded } from '../support/cluster.mjs'
import { call } from '../support/http.mjs'
import { freePort } from '../support/sandbox.mjs'
import { PASSWORD, Postgres, psqlAt } from './postgres.mjs'

const postgres = await Postgres.create()
// The first three are the recipes of "Creating Certificates" in the manual of PostgreSQL. OpenSSL 3.0 signs in X.509 version 1 by default.
await postgres.shell(`
  request() { openssl req -new -nodes -out $1.csr -keyout $1.key -subj /CN=$2; }
  sign() { openssl x509 -req -in $1.csr -days 2 -CA $2.crt -CAkey $2.key -CAcreateserial -out $1.crt "\${@:3}"; }
  echo basicConstraints=critical,CA:true > ca.ext
  echo subjectAltName=DNS:localhost > server.ext
  for root in root forged; do
    request $root root
    openssl x509 -req -in $root.csr -days 2 -extfile ca.ext -signkey $root.key -out $root.crt
  done
  for name in signed chained modern expired; do request $name localhost; done
  request intermediate intermediate
  sign intermediate root -extfile ca.ext

  openssl req -new -x509 -days 2 -nodes -out self.crt -keyout self.key -subj /CN=localhost
  sign signed root
  sign chained intermediate
  sign modern intermediate -extfile server.ext -sha384
  sign expired root -days -1
  cat intermediate.crt | tee -a chained.crt >> modern.crt
  cat root.crt self.crt > both.crt`)
/** @param {string} name */
const certificate = (name) => join(postgres.home, `${name}.crt`)
/** @type {(name: string, version?: string) => Promise<void>} */
const serve = (name, version = 'TLSv1.3') =>
  postgres.configure({
    ssl_cert_file: certificate(name),
    ssl_key_file: join(postgres.home, `${name}.key`),
    ssl_max_protocol_version: version,
  })

const [node] = await startCluster('plain', 1)
const [trusting] = await startCluster('trusting', 1, undefined, [`--sync-ca=${certificate('both')}`])
await Promise.all([untilUpgraded([node]), untilUpgraded([trusting])])

/** @type {(query: string, host?: string, user?: string) => string} */
const urlOf = (query, host = 'localhost', user = 'banyan') => `postgres://${user}@${host}:${postgres.port}/iot?${query}`
/** @type {(name: string, url: string, flags?: string, at?: typeof node) => Promise<string>} */
const addSink = (name, url, flags = '', at = node) =>
  at.ctl(`sink set ${name} ${name}/# --to ${url} --table ${name} --password-file pw ${flags}`.trim())
/** @param {string} name */
const sink = (name) => node.get(`sinks/${name}`)

/** @type {(name: string, count: number) => Promise<void>} */
const publish = (name, count) =>
  call('POST', `${node.url}/v1/transactions`, {
    then: range(count).map((number) => ({ publish: { topic: `${name}/${number}`, payload: '1', qos: 1 } })),
  })

/** @type {(name: string, count: number) => Promise<void>} */
const untilSent = (name, count) => becomes(async () => (await sink(name)).sent, count)

/**
 * Tries each URL with a sink and with psql. Both must connect, unless the case has the sink's error.
 *
 * @param {{ url: string, ca?: string, error?: RegExp | false, at?: typeof node }[]} cases `ca` is given to the sink unless it is `at` another node
 */
async function compare(cases) {
  /** @type {string[]} */
  const differences = []
  for (const { url, ca, error, at } of cases) {
    const file = ca && certificate(ca)
    const [ofSink, ofPsql] = await Promise.all(
      [addSink('trial', url, file && !at ? `--ca-file ${file}` : '', at), psqlAt(url, 'SELECT', file)].map((attempt) =>
        attempt.then(
          () => 'connects',
          ({ stderr }) => stderr.trim(),
        ),
      ),
    )
    if (!(error || /^connects$/).test(ofSink) || (ofPsql === 'connects') !== !error)
      differences.push(`${url} with the CA ${ca}${at ? ' in sync_ca' : ''}\n  sink: ${ofSink}\n  psql: ${ofPsql}`)
    if (ofSink === 'connects') await (at ?? node).ctl('sink delete trial --yes')
  }
  assert.equal(differences.join('\n'), '')
}

await step('a sink leaves no setting on the connection of a pooler', async () => {
  await postgres.sql('ALTER ROLE banyan SET synchronous_commit = off')
  const pooler = await postgres.startPooler(1)
  const settings = () => psqlAt(pooler, `SELECT pg_backend_pid(), name, setting FROM pg_settings WHERE context = 'user'`)
  const before = await settings()
  await addSink('pooled', pooler)
  await publish('pooled', 20)
  await untilSent('pooled', 20)
  assert.equal(await settings(), before)
  assert.equal(await postgres.count('pooled'), 20)
  await node.ctl('sink delete pooled --yes')
})

await step('with synchronous_commit=off, a confirmed batch survives a crash', async () => {
  await postgres.configure({ synchronous_commit: 'off', wal_writer_delay: '10s' })
  await addSink('durable', urlOf('sslmode=disable'))
  await postgres.sql('CHECKPOINT')
  await publish('durable', 20)
  await untilSent('durable', 20)
  await postgres.stop()
  await postgres.start()
  assert.equal(await postgres.count('durable'), 20)
  await node.ctl('sink delete durable --yes')
})

await step('each sslmode encrypts when psql does', async () => {
  await postgres.sql(['secure', 'clear'].map((user) => `CREATE USER ${user} PASSWORD '${PASSWORD}' IN ROLE banyan`).join(';'))
  await postgres.shell(`sed -i -e '1i hostnossl all secure all reject' -e '1i hostssl all clear all reject' data/pg_hba.conf`)
  await serve('self')
  await addSink('trial', urlOf('sslmode=disable'))
  await compare(
    ['disable', 'allow', 'prefer', 'require'].flatMap((mode) => [
      { url: urlOf(`sslmode=${mode}`, 'localhost', 'secure'), error: mode === 'disable' && /pg_hba.conf/ },
      { url: urlOf(`sslmode=${mode}`, 'localhost', 'clear'), error: mode === 'require' && /pg_hba.conf/ },
    ]),
  )
  await postgres.stop()
  await postgres.start(false)
  await compare(
    ['allow', 'prefer', 'require'].map((mode) => ({
      url: urlOf(`sslmode=${mode}`),
      error: mode === 'require' && /offers no TLS/,
    })),
  ).finally(() => postgres.stop().then(() => postgres.start()))
})

await step('a login without SCRAM needs a verified server', async () => {
  await postgres.sql(`CREATE USER weak PASSWORD '${PASSWORD}' IN ROLE banyan`)
  await postgres.shell(`sed -i '1i host all weak all password' data/pg_hba.conf`)
  await serve('self')
  for (const mode of ['disable', 'allow', 'prefer', 'require']) {
    const refused = addSink('trial', urlOf(`sslmode=${mode}`, 'localhost', 'weak'))
    await assert.rejects(refused, ({ stderr }) => /not verified, and requests the password in clear/.test(stderr))
  }
  await compare([{ url: urlOf('sslmode=require', 'localhost', 'weak'), ca: 'self' }])
})

const UNTRUSTED = /no trusted authority|not itself trusted|must itself be trusted/
for (const [name, ca, description] of [
  ['self', 'self', 'a self-signed certificate'],
  ['signed', 'root', 'a certificate that a root has signed'],
  ['chained', 'root', 'a certificate that an intermediate has signed'],
  ['modern', 'root', 'such a certificate with an alternative name'],
]) {
  for (const version of ['TLSv1.2', 'TLSv1.3']) {
    await step(`${description}, with ${version}`, async () => {
      await serve(name, version)
      await compare([
        { url: urlOf('sslmode=require&channel_binding=require', '127.0.0.1') },
        { url: urlOf('sslmode=require'), ca: 'forged', error: UNTRUSTED },
        { url: urlOf('sslmode=verify-ca', '127.0.0.1'), ca },
        { url: urlOf('sslmode=verify-ca'), ca: 'forged', error: UNTRUSTED },
        { url: urlOf('sslmode=verify-full'), ca },
        { url: urlOf('sslmode=verify-full'), ca: 'both', at: trusting },
        { url: urlOf('sslmode=verify-full'), error: UNTRUSTED },
        { url: urlOf('sslmode=verify-full', '127.0.0.1'), ca, error: /does not name this host|not valid for name/ },
      ])
    })
  }
}

await step('an expired certificate', async () => {
  await serve('expired')
  await compare([
    { url: urlOf('sslmode=require') },
    ...['require', 'verify-ca', 'verify-full'].map((mode) => ({ url: urlOf(`sslmode=${mode}`), ca: 'root', error: /expired/ })),
  ])
})

const silentPort = await freePort()
await once(createServer((socket) => socket.on('error', () => {})).listen(silentPort, '127.0.0.1'), 'listening')

await step('channel_binding, connect_timeout and options', async () => {
  await compare([
    { url: urlOf('sslmode=disable&channel_binding=require'), error: /channel.binding/ },
    { url: `postgres://banyan@127.0.0.1:${silentPort}/iot?sslmode=disable&connect_timeout=2`, error: /within connect_timeout/ },
    { url: urlOf('sslmode=disable&options=-c%20unknown%3D1'), error: /unrecognized configuration parameter/ },
  ])
  await postgres.sql('CREATE SCHEMA other AUTHORIZATION banyan')
  await addSink('placed', urlOf('sslmode=disable&options=-c%20search_path%3Dother'))
  await publish('placed', 20)
  await becomes(() => postgres.count('other.placed'), 20)
})

await step('a sink finds the primary among several hosts, also after a promotion', async () => {
  const standby = await postgres.startStandby()
  /** @param {number[]} ports */
  const urlAt = (...ports) =>
    `postgres://banyan@${ports.map((port) => `127.0.0.1:${port}`)}/iot?sslmode=disable&target_session_attrs=read-write&connect_timeout=3`
  const deadPort = await freePort()
  await compare([
    ...[deadPort, silentPort, standby.port].map((first) => ({ url: urlAt(first, postgres.port) })),
    {
      url: urlAt(deadPort, standby.port),
      error: new RegExp(`${deadPort}: cannot connect.*${standby.port}: the server is read-only`),
    },
  ])
  await addSink('moved', urlAt(standby.port, postgres.port))
  await publish('moved', 20)
  await becomes(() => standby.count('moved'), 20)
  await postgres.stop()
  await publish('moved', 20)
  await eventually(async () => assert.match((await sink('moved')).error, /read-only/))
  await standby.sql('SELECT pg_promote()')
  await untilSent('moved', 40)
  assert.deepEqual([await standby.count('moved'), (await sink('moved')).gap], [40, null])
})

process.exit()
