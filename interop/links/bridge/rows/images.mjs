// Sites and centres that are copied from an image of their disk, or put back to one.

import { putBack, takeImage } from '../brokers.mjs'
import { FAR_SIDES } from '../stage.mjs'
import { linkedSite, pair, untilLinked } from '../setups.mjs'

/** @import { Row } from '../stage.mjs' */

/** @type {(kind: typeof FAR_SIDES[number]) => Row} */
const clones = (kind) => ({
  name: `two sites from one image, with ${kind}`,
  async run(stage) {
    const far = await stage.far(kind)
    const { site: original, line } = await linkedSite(stage, far)
    const image = await takeImage(original)
    await original.kill()
    const operator = await stage.client(far, '+/tele/#')
    const sites = []
    for (const id of ['north', 'south']) {
      const site = await stage.site()
      await putBack(site, image)
      await site.link(pair(line, { id }))
      const device = await stage.client(site, 'cmnd/#')
      await operator.reach(`${id}/cmnd/probe`, device, 'cmnd/probe')
      sites.push({ id, device })
    }
    const figures = sites.map(async ({ id, device }) => {
      await Promise.all([device.send('tele/meter', 100), operator.send(`${id}/cmnd/pump`, 20)])
      return [
        [`readings of ${id}`, await operator.receive(`${id}/tele/meter`, 100)],
        [`commands for ${id}`, await device.receive('cmnd/pump', 20)],
      ]
    })
    return Object.fromEntries((await Promise.all(figures)).flat())
  },
})

/** @type {(side: 'site' | 'centre', kind: typeof FAR_SIDES[number]) => Row} */
const rollback = (side, kind) => ({
  name: `the ${side} is put back to its image, with ${kind}`,
  async run(stage) {
    const far = await stage.far(kind)
    const first = await linkedSite(stage, far)
    const broker = side === 'site' ? first.site : far
    const image = await takeImage(broker)
    await untilLinked(first.device, first.operator)
    // One by one, so that the forgotten time has more commits than the time after it.
    for (let count = 0; count < 200; count++) {
      await Promise.all([
        first.device.publish('tele/old', String(count)),
        first.operator.publish('site-7/cmnd/old', String(count)),
      ])
    }
    await Promise.all([first.operator.receive('site-7/tele/old', 200), first.device.receive('cmnd/old', 200)])
    for (const client of [first.device, first.operator]) client.end()

    first.line.cut()
    await putBack(broker, image)
    const [device, operator] = [await stage.client(first.site, 'cmnd/#'), await stage.client(far, 'site-7/tele/#')]
    first.line.mend()
    await Promise.all([device.send('tele/meter', 200), operator.send('site-7/cmnd/pump', 20)])
    const [readings, commands] = await Promise.all([operator.receive('site-7/tele/meter', 200), device.receive('cmnd/pump', 20)])
    return { readings, commands }
  },
})

export const rows = FAR_SIDES.flatMap((kind) => [clones(kind), rollback('site', kind), rollback('centre', kind)])
