// The session, the client identifier and the will of a site.

import { ticks } from '../../../support/check.mjs'
import { agreement } from '../client.mjs'
import { exactly } from '../figures.mjs'
import { linkedSite, section } from '../setups.mjs'
import { FAR_SIDES } from '../stage.mjs'

/** @import { Row } from '../stage.mjs' */

/** @type {Row} */
const inherited = {
  name: 'a session with QoS 2 that a former bridge has left',
  async run(stage) {
    const [far, former, site] = [await stage.mosquitto(), await stage.mosquitto(), await stage.site()]
    const bridge = section('centre', `127.0.0.1:${far.port}`, ['remote_clientid site-7', 'topic cmnd/# in 2'])
    await former.bridge(bridge)
    const [device, operator] = [await stage.client(site, 'cmnd/#'), await stage.client(far)]
    await operator.reach('cmnd/probe', await stage.client(former, 'cmnd/#'), 'cmnd/probe')
    await former.stop()
    await operator.send('cmnd/queued', 5, { qos: 2 })
    await site.link({ bridge })
    const queued = await device.receive('cmnd/queued', 5)
    await operator.send('cmnd/later', 5, { qos: 2 })
    return { 'queued commands': queued, 'later ones': await device.receive('cmnd/later', 5) }
  },
}

/** @type {(kind: typeof FAR_SIDES[number]) => Row} */
const oneIdentifier = (kind) => ({
  name: `one client identifier for both directions, with ${kind}`,
  async run(stage) {
    const { line, device, operator } = await linkedSite(stage, await stage.far(kind), { sharesId: true })
    const before = line.accepted
    for await (const count of ticks(100, 100)) {
      await Promise.all([device.publish('tele/meter', String(count)), operator.publish('site-7/cmnd/pump', String(count))])
    }
    const [readings, commands] = await Promise.all([operator.receive('site-7/tele/meter', 100), device.receive('cmnd/pump', 100)])
    return { readings, commands, connections: exactly(line.open.size, 1), reconnects: exactly(line.accepted - before, 0) }
  },
})

/** @type {(how: string, options: Parameters<typeof linkedSite>[2]) => Row} */
const will = (how, options) => ({
  name: `a will and a birth message, ${how}`,
  async run(stage) {
    const far = await stage.mosquitto()
    const { site, line } = await linkedSite(stage, far, {
      ...options,
      lines: ['notifications true', 'notification_topic site-7/state'],
    })
    const state = (/** @type {string} */ payload) => agreement(far, 'site-7/state', { 'site-7/state': payload })
    const online = await state('1')
    line.cut()
    const cut = await state('0')
    line.mend()
    const mended = await state('1')
    await site.kill()
    return { online, 'offline in a cut': cut, 'online after it': mended, 'offline without power': await state('0') }
  },
})

export const rows = [
  inherited,
  ...FAR_SIDES.map(oneIdentifier),
  will('--will-topic', { sharesId: true, flags: '--will-topic site-7/state --will-payload 0 --birth-payload 1' }),
  will('imported', { isImported: true }),
]
