// Tables that their owners empty, replace or constrain while a sink writes to them.

import assert from 'node:assert/strict'

import { becomes, eventually, range, step } from '../support/check.mjs'
import { startCluster, untilUpgraded } from '../support/cluster.mjs'
import { call } from '../support/http.mjs'
import { COLUMNS, Postgres, STATE_COLUMNS } from './postgres.mjs'

const postgres = await Postgres.create()
const [node] = await startCluster('plant', 1)
await untilUpgraded([node])

/** @param {string} statements */
const asOwner = (statements) => postgres.sql(`SET ROLE banyan; ${statements}`)
/** @type {(name: string, filter: string, ...flags: string[]) => Promise<string>} */
function addSink(name, filter, ...flags) {
  const to = `postgres://banyan@127.0.0.1:${postgres.port}/iot?sslmode=disable`
  return node.ctl([`sink set ${name} ${filter} --to ${to} --table ${name} --password-file pw`, ...flags].join(' '))
}
/** @param {object[]} then */
const transact = (then) => call('POST', `${node.url}/v1/transactions`, { then })
/** @param {string[]} topics */
const put = (...topics) => transact(topics.map((topic) => ({ put: { topic, payload: '1', qos: 1 } })))
/** @param {string} name */
const sink = (name) => node.get(`sinks/${name}`)

const PLAIN = `CREATE TABLE @ (${STATE_COLUMNS})`
const PARTITIONED = `${PLAIN} PARTITION BY RANGE (topic); CREATE TABLE @_rest PARTITION OF @ DEFAULT;
  CREATE TABLE @_first PARTITION OF @ FOR VALUES FROM (MINVALUE) TO ('plant/5')`
const NESTED = `${PARTITIONED} PARTITION BY RANGE (topic); CREATE TABLE @_leaf PARTITION OF @_first DEFAULT`
/** The statements that create each table and that remove its rows. `@` stands for its name. */
const LOSSES = Object.entries({
  truncated: [PLAIN, 'TRUNCATE @'],
  deleted: [PLAIN, 'DELETE FROM @'],
  dropped: [PLAIN, 'DROP TABLE @'],
  replaced: [PLAIN, `DROP TABLE @; ${PLAIN}`],
  partitions_truncated: [PARTITIONED, 'TRUNCATE @'],
  partitions_deleted: [PARTITIONED, 'DELETE FROM @'],
  partitions_replaced: [PARTITIONED, `DROP TABLE @; ${PARTITIONED}`],
  partition_truncated: [PARTITIONED, 'TRUNCATE @_first'],
  subpartition_truncated: [NESTED, 'TRUNCATE @_leaf'],
})
let valueCount = 100

/** @param {(name: string) => Promise<unknown>} action */
const forEachSink = (action) => Promise.all(LOSSES.map(([name]) => action(name)))
/** @param {number} index */
const forEachTable = (index) => asOwner(LOSSES.map(([name, both]) => both[index].replaceAll('@', name)).join(';'))
const removeRows = () => forEachTable(1)

async function untilFilled() {
  const counts = LOSSES.map(([name]) => `SELECT '${name}', count(*) FROM ${name} HAVING count(*) <> ${valueCount}`)
  await becomes(() => postgres.sql(counts.join(' UNION ALL ')), '')
  await forEachSink((name) => becomes(async () => (await sink(name)).waiting, 0))
}

await step('sinks that are added at the same time create banyan_sinks once', async () => {
  const names = range(8).map((number) => `parallel${number}`)
  await Promise.all(names.map((name) => addSink(name, name)))
  for (const name of names) await node.ctl(`sink delete ${name} --yes`)
})

await put(...range(valueCount).map((number) => `plant/${number}`))
await forEachTable(0)
await forEachSink((name) => addSink(name, 'plant/#', '--state'))
await untilFilled()

/** @type {Record<string, (() => Promise<unknown>)[]>} */
const MOMENTS = {
  'while the sink is idle': [removeRows],
  'before a write': [removeRows, () => put(`plant/${valueCount++}`)],
  'while the sink is paused': [
    () => forEachSink((name) => node.ctl(`sink pause ${name}`)),
    removeRows,
    () => forEachSink((name) => node.ctl(`sink run ${name}`)),
  ],
  'before the sink is added again': [
    () => forEachSink((name) => node.ctl(`sink pause ${name}`)),
    removeRows,
    () => forEachSink((name) => addSink(name, 'plant/#', '--state')),
    () => forEachSink((name) => node.ctl(`sink run ${name}`)),
  ],
  'while the node is down': [() => node.kill(), removeRows, () => node.start()],
}
for (const [moment, actions] of Object.entries(MOMENTS)) {
  await step(`a table of --state that loses its rows ${moment} is filled again`, async () => {
    for (const action of actions) await action()
    await untilFilled()
  })
}

await step('neither its own deletions nor a pause, a restart or VACUUM begin a pass', async () => {
  await put('own/first')
  await addSink('own', 'own/#', '--state')
  const rows = () => postgres.sql('SELECT topic, pass FROM own')
  const pass = await eventually(async () => (await rows()).split('|')[1] ?? assert.fail('no row'))
  /** @type {(operation: object, expected: string) => Promise<void>} */
  const change = async (operation, expected) => {
    await transact([operation])
    await becomes(rows, expected)
    await becomes(async () => (await sink('own')).waiting, 0)
  }
  for (const disturb of [
    async () => {},
    () => node.ctl('sink pause own').then(() => node.ctl('sink run own')),
    () => node.kill().then(() => node.start()),
    () => postgres.sql('VACUUM ANALYZE own'),
  ]) {
    await change({ delete: { topic: 'own/first' } }, '')
    await disturb()
    // A pass would begin after the first of these.
    for (const payload of ['2', '3']) await change({ put: { topic: 'own/first', payload, qos: 1 } }, `own/first|${pass}`)
  }
})

for (const [name, columns] of [
  ['required', COLUMNS.replace('topic text', 'topic text NOT NULL')],
  ['derived', `${COLUMNS}, device text NOT NULL GENERATED ALWAYS AS (split_part(topic, '/', 2)) STORED`],
  ['checked', `${COLUMNS}, CHECK (topic IS NOT NULL)`],
]) {
  for (const skipsItself of [true, false]) {
    const table = `${name}_${skipsItself}`
    await step(
      `${skipsItself ? '--skip-refused' : 'sink skip'} passes a message although a ${name} topic refuses the gap`,
      async () => {
        await asOwner(`CREATE TABLE ${table} (${columns}, CONSTRAINT picky CHECK (topic NOT LIKE '%/bad'))`)
        await addSink(table, `${table}/#`, ...(skipsItself ? ['--skip-refused'] : []))
        await put(...['a', 'bad', 'c'].map((level) => `${table}/${level}`))
        if (!skipsItself) {
          await becomes(async () => (await sink(table)).refused?.topic, `${table}/bad`)
          await node.ctl(`sink skip ${table} --yes`)
        }
        const levels = () =>
          postgres.sql(`SELECT string_agg(split_part(topic, '/', 2), ' ' ORDER BY revision, ordinal) FROM ${table}`)
        await becomes(levels, 'a c')
        await eventually(async () => {
          const { counts, gap, error } = await sink(table)
          assert.deepEqual([counts.delivered, counts.dead_letters, gap?.reason, error], [2, 1, 'refused', null])
        })
        await asOwner(`ALTER TABLE ${table} DROP CONSTRAINT picky`)
        await node.ctl(`sink retry ${table}`)
        await becomes(levels, 'a c bad')
      },
    )
  }
}

process.exit()

await step('a sink under another name deletes the outdated rows of its predecessor, and no others', async () => {
  const to = `postgres://banyan@127.0.0.1:${postgres.port}/iot?sslmode=disable`
  const [other] = await startCluster('other', 1)
  await untilUpgraded([other])
  /** @type {(at: typeof node, name: string, filter: string) => Promise<string>} */
  const add = (at, name, filter) => at.ctl(`sink set ${name} ${filter} --state --to ${to} --table renamed --password-file pw`)
  const topics = () => postgres.sql(`SELECT string_agg(topic, ' ' ORDER BY topic) FROM renamed`)
  await put('re.n/gone', 're.n/stays', 'reln/live')
  await other.ctl('put re.n/theirs 1')
  await add(node, 'former', 're.n/#')
  await add(node, 'neighbour', 'reln/#')
  await add(other, 'foreign', 're.n/#')
  await becomes(async () => (await topics()).split(' ').length, 4)
  await node.ctl('sink delete former --yes')
  await node.ctl('delete re.n/gone')
  await add(node, 'latter', 're.n/#')
  await becomes(async () => (await topics()).split(' ').sort(), ['re.n/stays', 're.n/theirs', 'reln/live'])
})
