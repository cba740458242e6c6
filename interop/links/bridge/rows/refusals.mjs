// Messages that the far broker refuses, in each of the ways that brokers have.

import { writeFileSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'

import { run } from '../../../support/sandbox.mjs'
import { OPEN } from '../brokers.mjs'
import { settle } from '../client.mjs'
import { startGate } from '../gate.mjs'
import { linkedSite } from '../setups.mjs'

/** @import { Figures } from '../figures.mjs' */
/** @import { Row, Site } from '../stage.mjs' */

const SKIPS = { sink: '--skip-refused' }
const VERSION_5 = ['bridge_protocol_version mqttv50']
const WITHDRAWAL_S = 30

/**
 * A bridge has no counterpart of this figure.
 *
 * @type {(site: Site, goal: number) => Promise<Figures>}
 */
async function deadLetters({ node }, goal) {
  if (!node) return {}
  return { 'dead letters': await settle(async () => (await node.get('sinks')).items[0].counts.dead_letters, goal) }
}

/**
 * Queues one bad message between ten good ones.
 *
 * @type {(linked: Awaited<ReturnType<typeof linkedSite>>, sendBad: () => Promise<unknown>) => Promise<Figures>}
 */
async function around({ line, device, operator }, sendBad) {
  line.cut()
  await device.send('tele/before', 5)
  await sendBad()
  await device.send('tele/after', 5)
  line.mend()
  const [before, after] = await Promise.all(['before', 'after'].map((part) => operator.receive(`site-7/tele/${part}`, 5)))
  return { 'readings before it': before, 'after it': after }
}

/** @type {(how: string, options: Parameters<typeof linkedSite>[2]) => Row} */
const oversized = (how, options) => ({
  name: `a message above message_size_limit, ${how}`,
  async run(stage) {
    const linked = await linkedSite(stage, await stage.mosquitto(`${OPEN}\nmessage_size_limit 1000`), options)
    const figures = await around(linked, () => linked.device.publish('tele/image', 'x'.repeat(2000)))
    return { ...figures, ...(await deadLetters(linked.site, 1)) }
  },
})

/** @type {Row} */
const newline = {
  name: 'a newline in a user property',
  async run(stage) {
    const linked = await linkedSite(stage, await stage.mosquitto(), { ...SKIPS, lines: VERSION_5 })
    const { client } = await stage.client(linked.site)
    // A site that is a Mosquitto disconnects the device.
    const sendBad = () =>
      new Promise((resolve) => {
        client.once('close', () => resolve(client.end(true)))
        client.publish('tele/log', 'x', { qos: 1, properties: { userProperties: { trace: 'one\ntwo' } } }, resolve)
      })
    return around(linked, sendBad)
  },
}

/** @type {(how: string, code: number | undefined, options: Parameters<typeof linkedSite>[2]) => Row} */
const ending = (how, code, options) => ({
  name: `a refusal by ${how}`,
  async run(stage) {
    const far = await stage.mosquitto()
    const through = await startGate(stage, far, {
      judge: (packet) => packet.cmd === 'publish' && packet.topic.endsWith('/bad') && { reason: 'a bad topic', code },
    })
    const linked = await linkedSite(stage, far, { ...SKIPS, ...options, through })
    const figures = await around(linked, () => linked.device.publish('tele/bad', 'x'))
    return { ...figures, ...(await deadLetters(linked.site, 1)) }
  },
})

/** @type {Row} */
const withdrawn = {
  name: `the right to write is withdrawn for ${WITHDRAWAL_S} s`,
  async run(stage) {
    const file = `rights-${stage.kind}`
    const grant = (/** @type {string} */ right) =>
      writeFileSync(`${file}.acl`, `topic readwrite #\nuser site\ntopic ${right} site-7/#\n`)
    grant('readwrite')
    writeFileSync(`${file}.password`, 'sesame')
    await run('mosquitto_passwd', ['-c', '-b', `${file}.passwords`, 'site', 'sesame'])
    const far = await stage.mosquitto(`${OPEN}\nacl_file ${file}.acl\npassword_file ${file}.passwords`)
    const { site, device, operator } = await linkedSite(stage, far, {
      ...SKIPS,
      flags: `--user site --password-file ${file}.password`,
      lines: [...VERSION_5, 'remote_username site', 'remote_password sesame'],
    })
    grant('read')
    far.reload()
    // Mosquitto handles the signal before it has carried two messages in a row.
    for (const topic of ['a', 'b']) await operator.reach(`site-7/cmnd/${topic}`, device, `cmnd/${topic}`)
    await device.send('tele/meter', 50)
    await setTimeout(WITHDRAWAL_S * 1000)
    if (operator.all('site-7/tele/meter').length > 0) throw new Error('Mosquitto has not withdrawn the right')
    grant('readwrite')
    far.reload()
    return { readings: await operator.receive('site-7/tele/meter', 50), ...(await deadLetters(site, 0)) }
  },
}

export const rows = [
  withdrawn,
  oversized('--skip-refused', SKIPS),
  oversized('imported', { isImported: true }),
  newline,
  ending('DISCONNECT', 0x90, { lines: VERSION_5 }),
  ending('closing, with MQTT 5', undefined, { lines: VERSION_5 }),
  ending('closing, with MQTT 3.1.1', undefined, { flags: '--mqtt-version 3.1.1' }),
]
