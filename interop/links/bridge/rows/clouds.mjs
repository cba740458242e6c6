// Mocks of cloud brokers, with TLS, one client identifier, many filters and a burst of readings.

import { readFileSync, writeFileSync } from 'node:fs'

import { range } from '../../../support/check.mjs'
import { run } from '../../../support/sandbox.mjs'
import { settle } from '../client.mjs'
import { ALPN, awsIotCore, eventGrid, iotHub, OFFERS } from '../clouds.mjs'
import { exactly } from '../figures.mjs'
import { startGate } from '../gate.mjs'
import { section } from '../setups.mjs'

/** @import { Rules } from '../gate.mjs' */
/** @import { Row } from '../stage.mjs' */

/**
 * @typedef {object} Cloud
 * @property {string} name
 * @property {() => Rules} rules
 * @property {string} out the levels above the topics that the site publishes
 * @property {string[]} into the same for each filter of the site
 * @property {string[]} lines of the bridge
 * @property {string} flags of both links
 * @property {string} sink further flags of the sink
 */

const twelve = range(12).map((index) => `cmnd/${index}`)
const CERTIFICATE = {
  lines: ['bridge_certfile site.pem', 'bridge_keyfile site.key'],
  flags: '--cert-file site.pem --key-file site.key',
}
const HUB_USER = 'localhost/site-7/?api-version=2021-04-12'

/** @type {Cloud[]} */
const CLOUDS = [
  {
    name: 'AWS IoT Core',
    rules: awsIotCore,
    out: 'tele',
    into: twelve,
    lines: [...CERTIFICATE.lines, `bridge_alpn ${ALPN}`, 'bridge_protocol_version mqttv50'],
    flags: `${CERTIFICATE.flags} --alpn ${ALPN}`,
    sink: ' --rate 90',
  },
  {
    name: 'Azure IoT Hub',
    rules: iotHub,
    out: 'devices/site-7/messages/events',
    into: ['devices/site-7/messages/devicebound'],
    lines: [`remote_username ${HUB_USER}`, 'remote_password sesame', 'bridge_protocol_version mqttv311', 'try_private false'],
    flags: `--user ${HUB_USER} --password-file hub.password --mqtt-version 3.1.1`,
    sink: '',
  },
  {
    name: 'Azure Event Grid',
    rules: eventGrid,
    out: 'tele',
    into: twelve,
    lines: [...CERTIFICATE.lines, 'bridge_protocol_version mqttv50', 'bridge_outgoing_retain false'],
    flags: CERTIFICATE.flags,
    sink: ' --rate 90',
  },
]

/** @type {Promise<import('node:tls').TlsOptions> | undefined} */
let credentials

async function createCredentials() {
  const request = 'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1'
  const signed = '-CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE'
  const script = `${request} -subj /CN=ca -keyout ca.key -out ca.pem
    ${request} -subj /CN=localhost -keyout cloud.key -out cloud.pem ${signed} -addext subjectAltName=DNS:localhost
    ${request} -subj /CN=site-7 -keyout site.key -out site.pem ${signed}`
  await run('bash', ['-ec', script])
  writeFileSync('hub.password', 'sesame')
  return { ca: readFileSync('ca.pem'), cert: readFileSync('cloud.pem'), key: readFileSync('cloud.key') }
}

/** @type {(cloud: Cloud, isImported: boolean) => Row} */
const row = ({ name, rules, out, into, lines, flags, sink }, isImported) => ({
  name: `a mock of ${name}, ${isImported ? 'imported' : 'flags'}`,
  async run(stage) {
    const [far, site, own] = [await stage.mosquitto(), await stage.site(), rules()]
    const gate = await startGate(stage, far, { ...own, tls: { ...own.tls, ...(await (credentials ??= createCredentials())) } })
    const address = `localhost:${gate.port}`
    const topics = [`topic ${out}/# out 1`, ...into.map((root) => `topic ${root}/# in 1`)]
    const common = `mqtts://${address} --ca-file ca.pem --client-id site-7 ${flags}`
    const commands = [
      `sink set up ${out}/# --to ${common}${sink}`,
      `source set down ${into.map((root) => `${root}/#`).join(' ')} --from ${common}`,
    ]
    const login = ['remote_clientid site-7', 'bridge_cafile ca.pem', 'bridge_attempt_unsubscribe false']
    await site.link({
      bridge: section('cloud', address, [...login, ...lines, ...topics]),
      commands: isImported ? undefined : commands,
    })

    const [device, operator] = [await stage.client(site, '#'), await stage.client(far, `${out}/#`)]
    await device.reach(`${out}/probe`, operator, `${out}/probe`)
    await operator.reach(`${into.at(-1)}/probe`, device, `${into.at(-1)}/probe`)
    // A bridge has no limit on its rate, so an imported one has none either.
    const count = isImported ? 50 : 300
    await device.send(`${out}/meter`, count, { retain: true })
    for (const root of into) await operator.send(`${root}/pump`, 5)
    const [readings, received] = await Promise.all([
      operator.receive(`${out}/meter`, count),
      settle(() => into.reduce((sum, root) => sum + new Set(device.all(`${root}/pump`)).size, 0), 5 * into.length),
    ])
    const broken = new Set(gate.refusals.filter((reason) => !OFFERS.includes(reason)))
    stage.reports.push(...[...broken].map((reason) => `the mock has refused ${reason}`))
    return { readings, commands: received, 'broken limits': exactly(broken.size, 0) }
  },
})

export const rows = CLOUDS.flatMap((cloud) => [row(cloud, false), row(cloud, true)])
