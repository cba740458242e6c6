// Links with a real Mosquitto: in both directions and versions through faults of both sides, and from an imported bridge with TLS.

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'

import { becomes, eventually, range, step } from '../support/check.mjs'
import { startCluster, untilUpgraded } from '../support/cluster.mjs'
import { directory, run } from '../support/sandbox.mjs'
import { connect, Mosquitto, record } from './support.mjs'

const [TOPICS, MESSAGES] = [20, Number(process.env.MESSAGES ?? 20_000)]
const NUMBERS = range(MESSAGES / TOPICS).map(String)

process.chdir(directory)
const nodes = await startCluster('links', 3)
await untilUpgraded(nodes)

/** @param {string} version */
async function throughFaults(version) {
  const mosquitto = await Mosquitto.create('allow_anonymous true\npersistence true\nmax_queued_messages 0')
  // The sink's filter includes the topics of the source. With MQTT 5, the source's filter also includes those of the sink.
  const [root, prefix] = version === '5' ? ['v5', ''] : ['v3', 'site/']
  const link = `${mosquitto.url} --mqtt-version ${version}`
  await nodes[0].ctl(`source set ${root} ${root}/# --from ${link}`)
  const addSink = (/** @type {string} */ more) => nodes[0].ctl(`sink set ${root} ${root}/# --to ${link}${more}`)
  if (prefix) await assert.rejects(addSink(''), /keep the topics apart/)
  await addSink(prefix && ' --prefix site')
  const runners = await eventually(async () => {
    const [source, sink] = [await nodes[0].get(`sources/${root}`), await nodes[0].get(`sinks/${root}`)]
    assert(source.connected === version && sink.node)
    return nodes.filter(({ id }) => id === source.node || id === sink.node)
  })
  const other = nodes.find((node) => !runners.includes(node)) ?? assert.fail()
  const [here, there] = [await record(other.ports.mqtt, `${root}/#`), await record(mosquitto.port, '#')]
  const devices = [await connect(other.ports.mqtt), await connect(mosquitto.port)]
  const carried = () => [there.count(`${prefix}${root}/banyan`), here.count(`${root}/mosquitto`)]

  /** @type {(numbers: string[], fault: () => Promise<void>) => Promise<void>} */
  async function publishThrough(numbers, fault) {
    let ended
    for (const [index, number] of numbers.entries()) {
      const sent = ['banyan', 'mosquitto'].flatMap((side, device) =>
        range(TOPICS).map((topic) => devices[device].publishAsync(`${root}/${side}/${topic}`, number, { qos: 1 })),
      )
      if (index === numbers.length >> 1) ended = fault()
      await Promise.all(sent)
    }
    await ended
    await eventually(() => assert(Math.min(...carried()) >= TOPICS * (Number(numbers.at(-1)) + 1)))
  }
  const size = Math.floor(NUMBERS.length / 3)
  for (const [index, runner] of runners.entries()) {
    await publishThrough(NUMBERS.slice(index * size, (index + 1) * size), () => runner.kill())
    await runner.start()
  }
  await publishThrough(NUMBERS.slice(runners.length * size), () => mosquitto.stop().then(() => mosquitto.start()))

  for (const topic of range(TOPICS)) {
    await becomes(() => there.firstOf(`${prefix}${root}/banyan/${topic}`), NUMBERS)
    await becomes(() => here.firstOf(`${root}/mosquitto/${topic}`), NUMBERS)
  }
  // Whatever circles is ahead of these two.
  await devices[0].publishAsync(`${root}/last`, 'out', { qos: 1 })
  await becomes(() => there.count(`${prefix}${root}/last`) > 0, true)
  await devices[1].publishAsync(`${root}/end`, 'in', { qos: 1 })
  await becomes(() => here.count(`${root}/end`) > 0, true)
  assert.equal(here.count(`${root}/banyan`), MESSAGES, 'none has returned to the cluster')
  assert.equal(there.marked(`${root}/mosquitto`), 0, 'none has returned to Mosquitto')
  // Under the prefix, they are new to Mosquitto, and the source does not receive them again.
  if (prefix) assert(there.count(`${prefix}${root}/mosquitto`) >= MESSAGES, 'all are relayed')
  assert.equal((await other.get(`sources/${root}`)).gap, null)

  await mosquitto.lose()
  await eventually(async () => assert.match((await other.get(`sources/${root}`)).gap.reason, /lost the session/))
  for (const kind of ['sink', 'source']) await other.ctl(`${kind} delete ${root} --yes`)
  await Promise.all([...devices, here.client, there.client].map((client) => client.endAsync(true)))
  await mosquitto.stop()
  const repeated = carried().map((count) => count - MESSAGES)
  return `${MESSAGES} messages each way; ${repeated[0]} repeated on the way out, ${repeated[1]} on the way in`
}

for (const version of ['5', '3.1.1']) {
  await step(`MQTT ${version}: the links' nodes are killed, and Mosquitto restarts and then loses its sessions`, () =>
    throughFaults(version),
  )
}

await step('3,000 values do not fit into the default queue, but all arrive, and their refresh loses no event', async () => {
  const mosquitto = await Mosquitto.create('allow_anonymous true\npersistence true')
  const [device, here] = [await connect(mosquitto.port), await record(nodes[0].ports.mqtt, 'many/event')]
  /** @type {(payload: string, qos: 0 | 1) => Promise<void>} */
  async function publishValues(payload, qos) {
    for (const topic of range(3_000)) await device.publishAsync(`many/value/${topic}`, payload, { qos, retain: true })
  }
  const count = async (/** @type {string} */ payload) =>
    (await nodes[0].ctl('export --filter many/value/#')).split('\n').filter((line) => line.includes(`"${payload}"`)).length
  await publishValues('first', 1)
  await nodes[0].ctl(`source set many many/# --from ${mosquitto.url}`)
  await becomes(() => count('first'), 3_000)

  // Messages of QoS 0 do not wait in the session, so only the refresh brings them.
  await nodes[0].ctl('source pause many')
  await eventually(async () => assert.equal((await nodes[0].get('sources/many')).connected, null))
  await publishValues('second', 0)
  await nodes[0].ctl('source run many')
  let [sent, isRefreshed] = [0, false]
  const refreshed = becomes(() => count('second'), 3_000).finally(() => (isRefreshed = true))
  while (!isRefreshed) {
    await device.publishAsync('many/event', String(sent++), { qos: 1 })
    // The events alone must not fill the queue.
    if (sent % 200 === 0) await eventually(() => assert(isRefreshed || here.count('many/event') > sent - 200))
  }
  await refreshed
  await becomes(() => here.firstOf('many/event'), range(sent).map(String))
  assert.equal((await nodes[0].get('sources/many')).gap, null)
  await nodes[0].ctl('source delete many --yes')
  await Promise.all([device, here.client].map((client) => client.endAsync(true)))
  await mosquitto.stop()
  return `${sent} events`
})

await step('an imported bridge with a password and a client certificate carries messages both ways', async () => {
  const certificate = 'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1'
  const signed = '-CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE'
  await run('bash', [
    '-ec',
    `${certificate} -subj /CN=ca -keyout ca.key -out ca.pem
    ${certificate} -subj /CN=localhost -keyout server.key -out server.pem ${signed} -addext subjectAltName=DNS:localhost
    ${certificate} -subj /CN=site -keyout site.key -out site.pem ${signed}
    mosquitto_passwd -c -b passwords site sesame`,
  ])
  const tls = 'cafile ca.pem\ncertfile server.pem\nkeyfile server.key\nrequire_certificate true\npassword_file passwords'
  const mosquitto = await Mosquitto.create(tls)
  const client = `-h localhost -p ${mosquitto.port} --cafile ca.pem --cert site.pem --key site.key -u site -P sesame -q 1`
  writeFileSync(
    'edge.conf',
    `connection Cloud
address localhost:${mosquitto.port}
remote_username site
remote_password sesame
bridge_cafile ca.pem
bridge_certfile site.pem
bridge_keyfile site.key
topic # out 1 tele/ site-7/tele/
topic cmnd/# in 1 "" site-7/
`,
  )
  const printed = await nodes[0].ctl('import mosquitto edge.conf')
  assert.match(printed, /2 links imported/)
  assert.doesNotMatch(printed + (await nodes[0].ctl('source show cloud-in')), /sesame|PRIVATE/)
  await run('mosquitto_pub', `${client} -r -t site-7/cmnd/lamp -m on`.split(' '))
  await becomes(async () => (await nodes[1].get('topics/cmnd/lamp?view=record')).payload, 'on')
  await nodes[1].ctl('put tele/lamp 21')
  assert.equal(await run('mosquitto_sub', `${client} -C 1 -v -t site-7/tele/#`.split(' ')), 'site-7/tele/lamp 21\n')
  const stranger = nodes[0].ctl(`source set stranger x --from mqtts://localhost:${mosquitto.port} --ca-file ca.pem`)
  await assert.rejects(stranger, /certificate/)
})
process.exit()
