// The documented limits of three cloud brokers. Where a page names a limit but no reaction, the mock ends the connection.
//
// AWS IoT Core: docs.aws.amazon.com/general/latest/gr/iot-core.html#message-broker-limits, and protocols.html and mqtt.html in
//   docs.aws.amazon.com/iot/latest/developerguide
// Azure IoT Hub: learn.microsoft.com/azure/iot/iot-mqtt-connect-to-iot-hub
// Azure Event Grid: mqtt-support ("Current limitations") and quotas-limits in learn.microsoft.com/azure/event-grid. Where editions
//   of these pages differ, the mock has the stricter one: no retain, no will, 512 KiB, and 100 messages a second.

/** @import { TLSSocket } from 'node:tls' */
/** @import { Packet } from 'mqtt-packet' */
/** @import { Refusal, Rules } from './gate.mjs' */

export const ALPN = 'x-amzn-mqtt-ca'
const CONNECT_PROPERTIES = 'user properties in CONNECT'
const BRIDGE_LEVEL = "the protocol level of Mosquitto's bridges"
/** A client may offer these, and connect without them after a refusal, as a bridge does by default with the second. */
export const OFFERS = [CONNECT_PROPERTIES, BRIDGE_LEVEL]

/** Returns a function that reports whether one more request of a key stays within the rate. */
function rate(/** @type {number} */ perSecond) {
  /** @type {Map<unknown, {tokens: number, at: number}>} */
  const buckets = new Map()
  return (/** @type {unknown} */ key) => {
    const { tokens, at } = buckets.get(key) ?? { tokens: perSecond, at: Date.now() }
    const left = Math.min(perSecond, tokens + ((Date.now() - at) * perSecond) / 1000)
    if (left >= 1) buckets.set(key, { tokens: left - 1, at: Date.now() })
    return left >= 1
  }
}

/** @type {(packet: Packet) => Refusal | false} */
const bridgeBit = (packet) => 'bridgeMode' in packet && { reason: BRIDGE_LEVEL, code: 1 }

/**
 * The limits that AWS IoT Core and Event Grid have in common.
 *
 * @type {(limits: {filters: number, payloadBytes: number}) => Rules['judge']}
 */
function quotas({ filters, payloadBytes }) {
  const [connects, publishes] = [rate(1), rate(100)]
  return (packet, socket) => {
    if (packet.cmd === 'connect') {
      if (packet.clientId !== 'site-7') return { reason: 'a client identifier that the policy lacks', code: 0x87 }
      return connects(packet.clientId) ? bridgeBit(packet) : { reason: 'two CONNECTs in a second', code: 0x9f }
    }
    if (packet.cmd === 'subscribe') {
      if (packet.subscriptions.length > filters) return { reason: `more than ${filters} filters in a SUBSCRIBE` }
      if (packet.properties?.subscriptionIdentifier) return { reason: 'a subscription identifier', code: 0xa1 }
    }
    if (packet.cmd !== 'publish') return
    if (packet.qos === 2) return { reason: 'QoS 2', code: 0x9b }
    if (packet.payload.length > payloadBytes) return { reason: 'a large message', code: 0x95 }
    if (packet.topic.length > 256 || packet.topic.split('/').length > 8) return { reason: 'a long topic', code: 0x90 }
    return !publishes(socket) && { reason: 'more than 100 messages in a second', code: 0x97, staysOpen: true }
  }
}

/** @returns {Rules} as on port 443 */
export function awsIotCore() {
  const common = quotas({ filters: 8, payloadBytes: 128 << 10 })
  return {
    tls: { ALPNProtocols: [ALPN], requestCert: true },
    announces: { maximumQoS: 1, receiveMaximum: 100, sessionExpiryInterval: 3600, subscriptionIdentifiersAvailable: false },
    judge(packet, socket) {
      if (/** @type {TLSSocket} */ (socket).alpnProtocol !== ALPN) return { reason: 'no ALPN' }
      const hasQos2 = packet.cmd === 'subscribe' && packet.subscriptions.some(({ qos }) => qos === 2)
      return hasQos2 ? { reason: 'QoS 2', staysOpen: true } : common(packet, socket)
    },
  }
}

/** @returns {Rules} */
export function eventGrid() {
  const common = quotas({ filters: 10, payloadBytes: 512 << 10 })
  const announced = { maximumQoS: 1, maximumPacketSize: 512 << 10, retainAvailable: false, sessionExpiryInterval: 8 * 3600 }
  return {
    tls: { requestCert: true },
    announces: { ...announced, subscriptionIdentifiersAvailable: false },
    judge(packet, socket) {
      const hasProperties = 'properties' in packet && packet.properties && 'userProperties' in packet.properties
      if (packet.cmd === 'connect') {
        if (packet.will || Number(packet.keepalive) > 1160) return { reason: 'a will, or a long keep-alive', code: 0x83 }
        return common(packet, socket) || (hasProperties && { reason: CONNECT_PROPERTIES, code: 0x83 })
      }
      if (packet.cmd === 'publish') return packet.retain ? { reason: 'retain', code: 0x9a } : common(packet, socket)
      if (hasProperties) return { reason: `user properties in ${packet.cmd}`, code: 0x83 }
      if (packet.cmd === 'puback' && Number(packet.reasonCode) >= 0x80) return { reason: 'a PUBACK with an error' }
      return common(packet, socket)
    },
  }
}

/** @returns {Rules} for the device `site-7`. The Mosquitto behind the gate ends its former connection, as the hub does. */
export function iotHub() {
  return {
    tls: {},
    judge(packet) {
      if (packet.cmd === 'connect') {
        if (packet.protocolVersion !== 4) return { reason: 'another version than 3.1.1', code: 1 }
        const isDevice = packet.clientId === 'site-7' && packet.username?.startsWith('localhost/site-7/') && packet.password
        return isDevice ? bridgeBit(packet) : { reason: 'a login that is not the device', code: 5 }
      }
      if (packet.cmd === 'subscribe') {
        const isOwn = packet.subscriptions.every(({ topic }) => topic === 'devices/site-7/messages/devicebound/#')
        return !isOwn && { reason: 'an unknown filter' }
      }
      if (packet.cmd !== 'publish') return
      if (!packet.topic.startsWith('devices/site-7/messages/events/')) return { reason: 'an unknown topic' }
      return (packet.qos === 2 || packet.payload.length > 256 << 10) && { reason: 'QoS 2, or a large message' }
    },
  }
}
