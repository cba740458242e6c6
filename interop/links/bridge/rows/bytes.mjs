// A thin line, and the bytes that a site pays for.

import { setTimeout } from 'node:timers/promises'

import { range } from '../../../support/check.mjs'
import { cost } from '../figures.mjs'
import { linkedSite } from '../setups.mjs'
import { FAR_SIDES } from '../stage.mjs'

/** @import { Client } from '../client.mjs' */
/** @import { Row } from '../stage.mjs' */

/** Three times the keep-alive of a bridge. */
const IDLE_S = 180
const MONTH_S = 30 * 86_400
const SAMPLES = 20
/** It takes a minute on the thin line. */
const LARGE = 'x'.repeat(150_000)

/** 60 bytes. */
const reading = (/** @type {number} */ count) => `{"time":"2026-01-01T00:00:00","watts":230.5,"count":${1_000_000 + count}}`

/** @type {(kind: typeof FAR_SIDES[number]) => Row} */
const thin = (kind) => ({
  name: `20 kbit/s, with 150 kB and a backlog in each direction, with ${kind}`,
  isSlow: true,
  async run(stage) {
    const { line, device, operator } = await linkedSite(stage, await stage.far(kind), { sharesId: true, bitsPerSecond: 20_000 })
    const ways = [
      { way: 'out', sender: device, from: 'tele', receiver: operator, to: 'site-7/tele' },
      { way: 'in', sender: operator, from: 'site-7/cmnd', receiver: device, to: 'cmnd' },
    ]
    line.cut()
    for (const { sender, from } of ways) {
      await sender.publish(`${from}/large`, LARGE)
      for (const count of range(200)) await sender.publish(`${from}/backlog`, reading(count))
    }
    const before = line.carried
    line.mend()
    const figures = ways.flatMap(({ way, receiver, to }) => [
      receiver.receive(`${to}/large`, 1, 180).then((figure) => [`large ${way}`, figure]),
      receiver.receive(`${to}/backlog`, 200, 180).then((figure) => [`backlog ${way}`, figure]),
    ])
    return { ...Object.fromEntries(await Promise.all(figures)), kB: cost((line.carried - before) / 1000) }
  },
})

/** @type {(kind: typeof FAR_SIDES[number], sharesId: boolean) => Row} */
const traffic = (kind, sharesId) => ({
  name: `bytes with ${sharesId ? 'one client identifier' : 'an identifier for each link'}, with ${kind}`,
  isSlow: true,
  async run(stage) {
    const { line, device, operator } = await linkedSite(stage, await stage.far(kind), { sharesId })
    // Longer than TCP delays an acknowledgement, so that no two messages share a packet.
    const pause = () => setTimeout(300)

    /** @type {(sender: Client, from: string, receiver: Client, to: string, retain?: boolean) => Promise<number>} */
    async function each(sender, from, receiver, to, retain = false) {
      await pause()
      const { bytes } = await line.measure(async () => {
        for (const count of range(SAMPLES)) {
          await sender.publish(from, reading(count), { retain })
          if ((await receiver.receive(to, count + 1)).value <= count) throw new Error(`a message on ${from} is lost`)
          await pause()
        }
      })
      return bytes / SAMPLES
    }
    const event = await each(device, 'tele/meter/SENSOR', operator, 'site-7/tele/meter/SENSOR')
    const value = await each(device, 'tele/meter/STATE', operator, 'site-7/tele/meter/STATE', true)
    const command = await each(operator, 'site-7/cmnd/pump/POWER', device, 'cmnd/pump/POWER')
    // Pings follow the last message at multiples of their interval. None must fall on an end of the measurement.
    await setTimeout(12_000)
    const idle = await line.measure(() => setTimeout(IDLE_S * 1000))
    return {
      'bytes a reading': cost(event),
      'a retained one': cost(value),
      'a command': cost(command),
      [`idle packets in ${IDLE_S} s`]: cost(idle.packets),
      'idle MB a month': cost((idle.bytes * MONTH_S) / IDLE_S / 1e6),
    }
  },
})

export const rows = FAR_SIDES.flatMap((kind) => [thin(kind), traffic(kind, true), traffic(kind, false)])
