// The usual configuration of a site, for Mosquitto and for Banyan.

/** @import { Client } from './client.mjs' */
/** @import { Setup } from './stage.mjs' */

/**
 * A `connection` section. It differs from the defaults only in that it reconnects sooner, and publishes no state unless asked.
 *
 * @type {(name: string, address: string, lines: string[]) => string}
 */
export function section(name, address, lines) {
  const silence = lines.some((line) => line.startsWith('notification')) ? [] : ['notifications false']
  return [`connection ${name}`, `address ${address}`, 'restart_timeout 2', ...silence, ...lines, ''].join('\n')
}

/**
 * Sends `tele/#` to `ID/tele/#`, and receives `ID/cmnd/#` as `cmnd/#`.
 *
 * @param {{port: number}} to
 * @param {object} options
 * @param {string} [options.id] the prefix and the client identifier
 * @param {string[]} [options.lines] further lines of the bridge
 * @param {string} [options.flags] further flags of both links
 * @param {string} [options.sink] further flags of the sink
 * @param {boolean} [options.isImported]
 * @param {boolean} [options.sharesId] whether the commands give both links the bridge's client identifier
 * @returns {Setup}
 */
export function pair({ port }, { id = 'site-7', lines = [], flags = '', sink = '', isImported = false, sharesId = false } = {}) {
  const address = `127.0.0.1:${port}`
  const topics = [`topic tele/# out 1 "" ${id}/`, `topic cmnd/# in 1 "" ${id}/`]
  const client = (/** @type {string} */ way) => `--client-id ${sharesId ? id : `${id}-${way}`} ${flags}`.trim()
  const commands = [
    `sink set up tele/# --to mqtt://${address} --prefix ${id} ${client('up')} ${sink}`.trim(),
    `source set down ${id}/cmnd/# --from mqtt://${address} --strip ${id} ${client('down')}`,
  ]
  return {
    bridge: section('centre', address, [`remote_clientid ${id}`, ...topics, ...lines]),
    commands: isImported ? undefined : commands,
  }
}

/**
 * Waits until a pair carries messages in both directions. The device must follow `cmnd/#`, and the operator `site-7/tele/#`.
 *
 * @type {(device: Client, operator: Client) => Promise<void>}
 */
export async function untilLinked(device, operator) {
  // A sink with --state sends only values.
  await device.reach('tele/probe', operator, 'site-7/tele/probe', { retain: true })
  await operator.reach('site-7/cmnd/probe', device, 'cmnd/probe')
}

/**
 * Starts a site that is linked to `far` over a line, with a client on each side.
 *
 * @param {import('./stage.mjs').Stage} stage
 * @param {{port: number}} far
 * @param {Parameters<typeof pair>[1] & {bitsPerSecond?: number, through?: {port: number}}} options
 */
export async function linkedSite(stage, far, options = {}) {
  const [site, line] = [await stage.site(), await stage.line(options.through ?? far, options.bitsPerSecond)]
  await site.link(pair(line, options))
  const [device, operator] = [await stage.client(site, 'cmnd/#'), await stage.client(far, 'site-7/tele/#')]
  await untilLinked(device, operator)
  return { site, line, device, operator }
}
