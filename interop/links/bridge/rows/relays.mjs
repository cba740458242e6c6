// New messages that look like echoes, and real echoes.

import { writeFileSync } from 'node:fs'

import { run } from '../../../support/sandbox.mjs'
import { OPEN } from '../brokers.mjs'
import { settle } from '../client.mjs'
import { startNodeRed } from '../node-red.mjs'
import { linkedSite, section } from '../setups.mjs'
import { FAR_SIDES } from '../stage.mjs'

/** @import { Row } from '../stage.mjs' */

/** @type {Row} */
const accounts = {
  name: 'a relay between two accounts of one broker',
  async run(stage) {
    const file = `accounts-${stage.kind}`
    writeFileSync(`${file}.acl`, 'topic readwrite #\nuser a\ntopic readwrite a/#\nuser b\ntopic readwrite b/#\n')
    writeFileSync(`${file}.passwords`, 'a:sesame\nb:sesame\n')
    await run('mosquitto_passwd', ['-U', `${file}.passwords`])
    const far = await stage.mosquitto(`${OPEN}\nacl_file ${file}.acl\npassword_file ${file}.passwords`)
    const account = (/** @type {string} */ user, /** @type {string} */ way) =>
      section(user, `127.0.0.1:${far.port}`, [
        `remote_username ${user}`,
        'remote_password sesame',
        `topic # ${way} 1 relay/ ${user}/`,
      ])
    const site = await stage.site()
    await site.link({ bridge: account('a', 'in') + account('b', 'out') })
    const operator = await stage.client(far, 'b/#')
    await operator.reach('a/probe', await stage.client(site, 'relay/#'), 'relay/probe')
    await operator.send('a/meter', 5)
    return { messages: await operator.receive('b/meter', 5), repeats: operator.repeats('b/meter') }
  },
}

/** @type {(kind: typeof FAR_SIDES[number]) => Row} */
const bothWays = (kind) => ({
  name: `the same topics in both directions, with ${kind}`,
  async run(stage) {
    const [far, site] = [await stage.far(kind), await stage.site()]
    await site.link({ bridge: section('centre', `127.0.0.1:${far.port}`, ['topic home/# both 1']) })
    const [device, operator] = [await stage.client(site, 'home/#'), await stage.client(far, 'home/#')]
    const roundTrip = async () => {
      await device.reach('home/probe', operator, 'home/probe')
      await operator.reach('home/probe', device, 'home/probe')
    }
    await roundTrip()
    await Promise.all([device.send('home/meter', 20), operator.send('home/pump', 20, { retain: true })])
    const [readings, commands] = await Promise.all([operator.receive('home/meter', 20), device.receive('home/pump', 20)])
    // An echo would be ahead of these probes.
    await roundTrip()
    const topics = ['home/meter', 'home/pump']
    return { readings, commands, 'echoes here': device.repeats(...topics), 'echoes there': operator.repeats(...topics) }
  },
})

/** @type {(kind: typeof FAR_SIDES[number]) => Row} */
const nodeRed = (kind) => ({
  name: `Node-RED passes commands on and echoes readings, with ${kind}`,
  async run(stage) {
    const far = await stage.far(kind)
    const routes = /** @type {const} */ ([
      { name: 'commands', from: 'orders', to: 'site-7/cmnd/order', version: 5 },
      { name: 'echoes with properties', from: 'site-7/tele/a', to: 'site-7/cmnd/a', version: 5 },
      { name: 'echoes without', from: 'site-7/tele/b', to: 'site-7/cmnd/b', version: 4 },
      { name: 'copies at the centre', from: 'site-7/tele/c', to: 'archive/c', version: 5 },
    ])
    await startNodeRed(stage, far, [...routes])
    const { device, operator } = await linkedSite(stage, far, { lines: ['bridge_protocol_version mqttv50'] })
    const watcher = await stage.client(far, '#')
    for (const { from, to } of routes) await operator.reach(from, watcher, to)

    const figures = routes.map(async ({ name, from, to }) => {
      const [sender, topic] = from.startsWith('site-7/') ? [device, from.slice(7)] : [operator, from]
      const [receiver, there] = to.startsWith('site-7/') ? [device, to.slice(7)] : [watcher, to]
      await sender.send(topic, 20)
      // Not the probes, which have come the same way.
      return [name, await settle(() => receiver.all(there).filter((payload) => payload.length <= 2).length, 20)]
    })
    return Object.fromEntries(await Promise.all(figures))
  },
})

export const rows = [accounts, ...FAR_SIDES.flatMap((kind) => [bothWays(kind), nodeRed(kind)])]
