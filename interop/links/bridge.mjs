// One table of situations, each with a link of Banyan and with a bridge of Mosquitto. Fails if the link is worse, or misses a goal.
// ROWS is a regular expression that selects rows by their names.

import assert from 'node:assert/strict'

import { range } from '../support/check.mjs'
import { directory } from '../support/sandbox.mjs'
import { faultsOf, show } from './bridge/figures.mjs'
import { rows as bytes } from './bridge/rows/bytes.mjs'
import { rows as clouds } from './bridge/rows/clouds.mjs'
import { rows as connection } from './bridge/rows/connection.mjs'
import { rows as images } from './bridge/rows/images.mjs'
import { rows as refusals } from './bridge/rows/refusals.mjs'
import { rows as relays } from './bridge/rows/relays.mjs'
import { rows as values } from './bridge/rows/values.mjs'
import { Stage } from './bridge/stage.mjs'

/** @import { Row } from './bridge/stage.mjs' */

/** The rows that run at a time, beside those that only wait for a line. */
const CONCURRENCY = 6

const selection = new RegExp(process.env.ROWS ?? '')
const rows = [images, relays, values, refusals, connection, clouds, bytes].flat().filter(({ name }) => selection.test(name))
assert(rows.length > 0, `no row matches ${selection}: change ROWS`)

/** @param {Row} row */
async function compare(row) {
  const stages = [new Stage('link'), new Stage('bridge')]
  const [link, bridge] = await Promise.all(stages.map((stage) => stage.play(row)))
  const faults = faultsOf(link, bridge)
  const lines = [
    `${faults.length > 0 ? 'FAIL' : 'ok  '} ${row.name}`,
    `link:   ${show(link)}`,
    `bridge: ${show(bridge)}`,
    ...faults,
  ]
  if (faults.length > 0) lines.push(`logs: ${stages.flatMap(({ names }) => names).join(' ')}`, ...stages[0].reports)
  console.log(lines.join('\n       '))
  if (faults.length > 0) failed.push(row.name)
}

process.chdir(directory)
/** @type {string[]} */
const failed = []
const queue = rows.filter(({ isSlow }) => !isSlow)
await Promise.all([
  ...rows.filter(({ isSlow }) => isSlow).map(compare),
  ...range(CONCURRENCY).map(async () => {
    for (let row; (row = queue.shift());) await compare(row)
  }),
])
console.log([`${rows.length - failed.length} of ${rows.length} rows hold`, ...failed].join('\nfailed: '))
process.exit(failed.length > 0 ? 1 : 0)
