// Runs the commands and programs of the page "Sinks" as they are written, and makes the mistakes of a first attempt.

import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'

import mqtt from 'mqtt'

import { becomes, eventually, step } from '../support/check.mjs'
import { startCluster, untilUpgraded } from '../support/cluster.mjs'
import { call } from '../support/http.mjs'
import { directory, env, freePort, kill, launch, logTo, run } from '../support/sandbox.mjs'
import { PASSWORD, Postgres } from './postgres.mjs'

const page = readFileSync(new URL('../../docs/develop/sinks.md', import.meta.url), 'utf8')
/** @param {string} language */
const blocks = (language) => [...page.matchAll(new RegExp(`^\`\`\`${language}\n([^]*?)^\`\`\``, 'gm'))].map((match) => match[1])
const [[receiver, subscriber, follower], [addWebhook, addTables], [view]] = ['python', 'sh', 'sql'].map(blocks)
assert.equal(['python', 'sh', 'sql'].flatMap(blocks).length, 6, 'each block of the page runs')

const postgres = await Postgres.create()
const [node] = await startCluster('plant', 1, undefined, [`--sync-ca=${postgres.ca}`])
await untilUpgraded([node])
const hookPort = await freePort()
Object.assign(env, { BANYAN_ENDPOINT: node.url, HOOK: `http://127.0.0.1:${hookPort}/hook`, DB: `localhost:${postgres.port}` })
/** @type {(script: string) => Promise<string>} */
const shell = (script) => run('bash', ['-ec', script])
const device = await mqtt.connectAsync({ port: node.ports.mqtt, clientId: 'pump-7', protocolVersion: 5 })
/** @type {(topic: string, payload: string | Buffer, options?: mqtt.IClientPublishOptions) => Promise<unknown>} */
const write = (topic, payload, options) => device.publishAsync(topic, payload, { qos: 1, retain: true, ...options })

/** @type {(options: string, advice: RegExp) => Promise<void>} */
async function fails(options, advice) {
  const printed = await shell(`! banyanctl sink set wrong 'plant/#' ${options} 2>&1`)
  console.log(`    ${printed.trim()}`)
  assert.match(printed, advice)
  await assert.rejects(node.get('sinks/wrong'), /404/)
}

await step('the receiver verifies the signature', async () => {
  /** @type {string[]} */
  const printed = []
  const process = launch('python', ['-c', receiver, String(hookPort)], ['ignore', 'pipe', 'ignore'])
  createInterface(process.stdout ?? assert.fail()).on('line', (line) => printed.push(line))
  await eventually(() => fetch(env.HOOK ?? ''))
  console.log(await shell(addWebhook))
  await write('plant/7/alarm', 'dry ✓')
  await write('plant/7/alarm', '')
  await becomes(() => printed, ['value plant/7/alarm dry ✓', 'deletion plant/7/alarm '])
  await write('plant/7/alarm', 'test', { qos: 0, retain: false })
  await becomes(() => printed.at(-1), 'event plant/7/alarm test')
  await shell('openssl rand -base64 32 > other')
  await fails('--to $HOOK --secret-file other', /401.*check the secret/)
})

await step('the tables get rows, and the view has typed columns', async () => {
  await write('plant/1/climate', '{"celsius":19}')
  console.log(await shell(addTables))
  await postgres.sql(view)
  await write('plant/7/climate', '{"celsius":21.5}', {
    properties: { contentType: 'application/json', userProperties: { unit: 'C' } },
  })
  await write('plant/8/climate', '{"celsius":"warm"}')
  await becomes(() => postgres.count('plant'), 3)
  await becomes(() => postgres.count('readings'), 2)
  assert.equal(await postgres.sql(`SELECT device, celsius FROM temperatures WHERE now() - time < '10 min'`), '7|21.5')
  assert.equal(
    await postgres.sql(`SELECT kind, publisher, properties FROM readings WHERE topic = 'plant/7/climate'`),
    'value|pump-7|{"content_type": "application/json", "user_properties": [["unit", "C"]]}',
  )
  assert.equal(await postgres.count(`pg_stat_ssl JOIN pg_stat_activity USING (pid) WHERE ssl AND usename = 'banyan'`), 2)
})

await step('no payload or name stops a sink, or becomes SQL', async () => {
  const table = `odd"); DROP TABLE plant; --`
  await call('PUT', `${node.url}/v1/sinks/odd`, {
    filters: ['odd/#'],
    to: `postgres://banyan@${env.DB}/iot`,
    table,
    password: PASSWORD,
  })
  const nested = (/** @type {number} */ depth) => '['.repeat(depth) + ']'.repeat(depth)
  const held = ['1e131071', '-1e-16383', '"\\ud83d\\ude00"', nested(1000), `"'); DROP TABLE plant; --"`]
  const others = [
    '"\\u0000"',
    '"\\ud800"',
    '1e999999',
    '1e-16384',
    nested(100_000),
    Buffer.from([0, 255]),
    Buffer.alloc(4_194_000, 7),
  ]
  for (const payload of [...held, ...others]) await write(`odd/'); DROP TABLE plant; --`, payload)
  const query = `SELECT length(payload), t.json IS NULL FROM "${table.replace('"', '""')}" t ORDER BY revision`
  const expected = [...held, ...others].map((payload, index) => `${payload.length}|${index < held.length ? 'f' : 't'}`)
  await becomes(() => postgres.sql(query), expected.join('\n'))
  assert.equal(await postgres.count('plant'), 3)
})

await step('a row that a constraint refuses waits until it is skipped', async () => {
  await postgres.sql(`ALTER TABLE readings ADD CHECK (topic <> 'plant/bad')`)
  await Promise.all(['a', 'b', 'bad', 'c'].map((name) => write(`plant/${name}`, '1', { retain: false })))
  await becomes(async () => (await node.get('sinks/archive')).refused?.topic, 'plant/bad')
  console.log(await shell('banyanctl sink show archive; banyanctl sink list; banyanctl sink skip archive --yes'))
  const query = `SELECT string_agg(coalesce(topic, r.json ->> 'reason'), ' ' ORDER BY revision) FROM readings r WHERE kind <> 'value'`
  await becomes(() => postgres.sql(query), 'plant/a plant/b refused plant/c')
})

await step('a subscriber and a follower of their own continue after a crash', async () => {
  const start = () => [
    launch('python', ['-c', subscriber, String(node.ports.mqtt)], logTo('subscriber')),
    launch('python', ['-c', follower, node.url], logTo('follower')),
  ]
  /** @type {(file: string, query: string) => Promise<string>} */
  const read = (file, query) =>
    run('python', ['-c', `import sqlite3; print(*sqlite3.connect("${file}").execute("${query}").fetchone())`])
  const programs = start()
  await eventually(async () => assert.match(await shell('banyanctl session show archive'), /plant\/#/))
  for (let number = 0; number < 200; number++) {
    await write(`plant/many/${number % 50}`, number >= 190 ? '' : String(number))
    if (number === 100) await Promise.all(programs.map(kill))
  }
  start()
  await becomes(() => read('messages.db', 'SELECT count(*), count(DISTINCT payload) FROM messages'), '200 191\n')
  await becomes(() => read('values.db', 'SELECT count(*) FROM latest'), '43\n')
})

await step('each mistake gets one error that says what to do', async () => {
  const right = '--table t --password-file pw'
  await postgres.sql(`CREATE SCHEMA closed; CREATE TABLE other (x int); GRANT ALL ON other TO banyan`)
  await postgres.sql(`CREATE DATABASE latin OWNER banyan TEMPLATE template0 ENCODING 'LATIN1'`)
  writeFileSync(join(directory, 'typo'), 'not the password')
  await fails(`--to postgres://banyan@localhost:${await freePort()}/iot ${right}`, /check host and port/)
  await fails(`--to postgres://banyan@127.0.0.1:${postgres.port}/iot ${right}`, /does not name this host/)
  await fails('--to postgres://banyan@$DB/iot --table t --password-file typo', /check user and password/)
  await fails('--to postgres://banyan@$DB/iot --table t', /demands a password/)
  await fails(`--to postgres://banyan@$DB/none ${right}`, /create the database/)
  await fails(`--to postgres://banyan@$DB/latin ${right}`, /ENCODING 'UTF8'/)
  await fails('--to postgres://banyan@$DB/iot --table none.t --password-file pw', /create the schema/)
  await fails('--to postgres://banyan@$DB/iot --table closed.t --password-file pw', /permission denied.*grant/)
  await fails('--to postgres://banyan@$DB/iot --table other --password-file pw', /does not exist.*columns/)
  await fails('--to postgres://banyan@$DB/iot --table readings --state --password-file pw', /does not exist.*columns/)
  await postgres.stop()
  await postgres.start(false)
  await fails(`--to postgres://banyan@$DB/iot ${right}`, /sslmode=disable/)
})

await step('no answer, log or backup has a credential', async () => {
  await shell('banyanctl snapshot save backup')
  const key = readFileSync(join(directory, 'key'), 'utf8').trim()
  const seen = [`${node.name}.log`, 'backup'].map((file) => readFileSync(join(directory, file), 'utf8')).join()
  const all = seen + JSON.stringify(await node.get('sinks'))
  assert(
    seen.includes('sink archive set') &&
      seen.includes('"credential":"password"') &&
      !all.includes(PASSWORD) &&
      !all.includes(key),
  )
})

process.exit()
