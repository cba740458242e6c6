// A mock of a strict broker: it judges each packet of a client, and passes the admitted ones to a Mosquitto.

import { once } from 'node:events'
import { createConnection, createServer } from 'node:net'
import { createServer as createTlsServer } from 'node:tls'

import { generate, parser } from 'mqtt-packet'

import { freePort } from '../../support/sandbox.mjs'

/** @import { Socket } from 'node:net' */
/** @import { TlsOptions } from 'node:tls' */
/** @import { IConnackPacket, Packet } from 'mqtt-packet' */
/** @import { Stage } from './stage.mjs' */

/**
 * @typedef {object} Refusal
 * @property {string} reason
 * @property {number} [code] for the CONNACK, or with MQTT 5 for a DISCONNECT; without it, the gate just closes the connection
 * @property {boolean} [staysOpen] the gate discards the packet, and with MQTT 5 answers a PUBLISH with the code
 *
 * @typedef {object} Rules
 * @property {(packet: Packet, socket: Socket) => Refusal | undefined | false} judge
 * @property {IConnackPacket['properties']} [announces] replaces the properties of each CONNACK
 * @property {TlsOptions} [tls]
 */

/** @type {(stage: Stage, broker: {port: number}, rules: Rules) => Promise<{port: number, refusals: string[]}>} */
export async function startGate(stage, broker, { judge, announces, tls }) {
  /** @type {string[]} */
  const refusals = []

  /** @param {Socket} client */
  function serve(client) {
    const inner = createConnection({ port: broker.port, host: '127.0.0.1', noDelay: true })
    const options = { protocolVersion: 4 }
    const [requests, answers] = [parser(), parser(options)]
    const encode = (/** @type {Packet} */ packet) => new Uint8Array(generate(packet, options))
    const answer = (/** @type {Packet} */ packet) => client.writable && client.write(encode(packet))
    let isRefused = false

    requests.on('error', () => client.destroy())
    requests.on('packet', (packet) => {
      if (isRefused) return
      if (packet.cmd === 'connect') options.protocolVersion = packet.protocolVersion ?? 4
      const refusal = judge(packet, client)
      if (!refusal) return void inner.write(encode(packet))
      const { reason, code, staysOpen } = refusal
      const hasCodes = options.protocolVersion === 5
      refusals.push(reason)
      if (staysOpen) {
        if (hasCodes && code && packet.cmd === 'publish') answer({ cmd: 'puback', messageId: packet.messageId, reasonCode: code })
        return
      }
      isRefused = true
      // The answers to the earlier packets come first.
      inner.end().on('close', () => {
        if (code && packet.cmd === 'connect') {
          // A broker of 3.1.1 answers in its own format.
          if (code < 0x80) options.protocolVersion = 4
          answer({ cmd: 'connack', sessionPresent: false, reasonCode: code, returnCode: code < 0x80 ? code : 5 })
        } else if (code && hasCodes) answer({ cmd: 'disconnect', reasonCode: code })
        client.end()
      })
    })
    answers.on('packet', (packet) =>
      answer(packet.cmd === 'connack' && announces ? { ...packet, properties: announces } : packet),
    )
    client.on('data', (/** @type {Buffer} */ bytes) => requests.parse(bytes))
    client.on('error', () => {}).on('close', () => inner.end())
    inner.on('data', (/** @type {Buffer} */ bytes) => answers.parse(bytes))
    inner.on('error', () => {}).on('close', () => isRefused || client.end())
  }

  const server = tls ? createTlsServer(tls, serve) : createServer(serve)
  const port = await freePort()
  await once(server.listen(port, '127.0.0.1'), 'listening')
  stage.endings.push(() => server.close())
  return { port, refusals }
}
