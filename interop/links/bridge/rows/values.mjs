// Retained messages after an interruption.

import { range } from '../../../support/check.mjs'
import { putBack } from '../brokers.mjs'
import { agreement, settle, valuesAt } from '../client.mjs'
import { linkedSite, pair } from '../setups.mjs'
import { FAR_SIDES } from '../stage.mjs'

/** @import { Client } from '../client.mjs' */
/** @import { Row } from '../stage.mjs' */

/**
 * Few, so that the bridge shows its best: that of Mosquitto 2.0.11 repeats none of 20 values at a connect.
 *
 * @type {(root: string) => Record<string, string>}
 */
const five = (root) => Object.fromEntries(range(5).map((index) => [`${root}/${index}`, String(index)]))

/** @type {(client: Client, values: Record<string, string>, qos?: 0 | 1) => Promise<void>} */
async function write(client, values, qos = 1) {
  for (const [topic, payload] of Object.entries(values)) await client.publish(topic, payload, { qos, retain: true })
}

/** @type {(kind: typeof FAR_SIDES[number], isSilent: boolean) => Row} */
const duringCut = (kind, isSilent) => ({
  name: `a retained message of QoS 0 and deletions during a ${isSilent ? 'silent ' : ''}cut, with ${kind}`,
  async run(stage) {
    const far = await stage.far(kind)
    const { site, line, device, operator } = await linkedSite(stage, far, { isImported: true })
    const ways = [
      { way: 'in', writer: operator, origin: far, from: 'site-7/cmnd', reader: site, to: 'cmnd' },
      { way: 'out', writer: device, origin: site, from: 'tele', reader: far, to: 'site-7/tele' },
    ]
    const old = (/** @type {string} */ root) => ({ [`${root}/set`]: 'old', [`${root}/gone0`]: 'old', [`${root}/gone1`]: 'old' })
    for (const { writer, from, reader, to } of ways) {
      await write(writer, old(from))
      if ((await agreement(reader, `${to}/#`, old(to))).value < 3) throw new Error(`values do not reach ${to} before the cut`)
    }
    if (isSilent) line.silence()
    else line.cut()
    for (const { writer, origin, from } of ways) {
      await write(writer, { [`${from}/set`]: 'new', [`${from}/gone0`]: '' }, 0)
      await write(writer, { [`${from}/gone1`]: '' })
      await agreement(origin, `${from}/#`, { [`${from}/set`]: 'new', [`${from}/gone0`]: undefined })
    }
    line.mend()

    const hasAlarm = async () =>
      Boolean(site.node && /"(source|sink)-/.test(await site.node.ctl('health -o json').catch(({ stdout }) => stdout)))
    const figures = ways.flatMap(({ way, reader, to }) => [
      agreement(reader, `${to}/#`, { [`${to}/set`]: 'new' }).then((figure) => [`values ${way}`, figure]),
      agreement(reader, `${to}/#`, { [`${to}/gone1`]: undefined }).then((figure) => [`deletions of QoS 1 ${way}`, figure]),
      settle(async () => Number(!(await valuesAt(reader, `${to}/#`))[`${to}/gone0`] || (await hasAlarm())), 1).then((figure) => [
        `deletions of QoS 0 ${way} or an alarm`,
        figure,
      ]),
    ])
    return Object.fromEntries(await Promise.all(figures))
  },
})

/** @type {(how: string, options: Parameters<typeof pair>[1]) => Row} */
const forgetful = (how, options) => ({
  name: `the far broker restarts without persistence, ${how}`,
  async run(stage) {
    const far = await stage.mosquitto()
    const { device, operator } = await linkedSite(stage, far, options)
    await write(device, five('tele'))
    const before = await agreement(far, 'site-7/#', five('site-7/tele'))
    await putBack(far)
    const after = await agreement(far, 'site-7/#', five('site-7/tele'))
    await operator.reach('site-7/cmnd/probe', device, 'cmnd/probe')
    return { 'values before': before, 'values after': after }
  },
})

/** @type {(kind: typeof FAR_SIDES[number]) => Row} */
const fromBefore = (kind) => ({
  name: `values from before an imported bridge, with ${kind}`,
  async run(stage) {
    const [far, site] = [await stage.far(kind), await stage.site()]
    await write(await stage.client(site), five('tele'))
    await write(await stage.client(far), five('site-7/cmnd'))
    await site.link(pair(far, { isImported: true }))
    const [there, here] = await Promise.all([
      agreement(far, 'site-7/tele/#', five('site-7/tele')),
      agreement(site, 'cmnd/#', five('cmnd')),
    ])
    return { 'values out': there, 'values in': here }
  },
})

export const rows = [
  ...FAR_SIDES.flatMap((kind) => [duringCut(kind, false), duringCut(kind, true), fromBefore(kind)]),
  forgetful('--state', { sink: '--state' }),
  forgetful('imported', { isImported: true }),
]
