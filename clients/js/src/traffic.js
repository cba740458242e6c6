// The signs that a connection is alive while a large packet is on its way. MQTT.js counts only acknowledgements.

/** @import { IClientOptions, MqttClient } from 'mqtt' */

const SAMPLE_MS = 250
/** A browser passes even a small write to the socket only after a moment, so a smaller backlog proves nothing. */
const BACKLOG_BYTES_MIN = 4096
/** A node splits a larger packet into WebSocket messages of this size, and a browser shows each only when it is complete. */
const MESSAGE_BYTES = 65_536

/**
 * The bytes that Linux has accepted for a socket, and its peer has not acknowledged. They can be megabytes, and Node.js has no
 * option to limit them. Elsewhere it returns 0.
 *
 * @type {(descriptor: number) => Promise<number>}
 */
async function unacknowledgedOf(descriptor) {
  try {
    const { fstatSync, promises } = globalThis.process.getBuiltinModule('node:fs')
    const inode = String(fstatSync(descriptor).ino)
    for (const table of ['tcp', 'tcp6']) {
      const rows = (await promises.readFile(`/proc/net/${table}`, 'latin1')).split('\n').filter((row) => row.includes(inode))
      const columns = rows.map((row) => row.trim().split(/ +/)).find((columns) => columns[9] === inode)
      if (columns) return parseInt(columns[4], 16)
    }
  } catch {
    // Another system, a browser, or a closed socket.
  }
  return 0
}

export class Traffic {
  /** Counts the signs of life. */
  signs = 0
  /** Counts those that show the progress of a large transfer. */
  parts = 0
  /** Whether bytes are probably arriving that the program cannot see yet. */
  isReceivingUnseen = false
  #aliveAt = performance.now()
  /** @type {any} that of MQTT.js */
  #stream
  /** @type {any} in Node.js, the socket beneath a WebSocket */
  #socket
  #backlog = 0
  #receivedAt = 0
  #isStopped = false
  #isUploading
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer

  /** @param {() => boolean} isUploading whether large payloads are unacknowledged */
  constructor(isUploading) {
    this.#isUploading = isUploading
  }

  /** @type {(given: IClientOptions['wsOptions']) => IClientOptions['wsOptions']} only they give access to the socket */
  wsOptions(given) {
    /** @type {(request: any, webSocket: unknown) => void} */
    const finishRequest = (request, webSocket) => {
      request.once('socket', (/** @type {unknown} */ socket) => (this.#socket = socket))
      const finish = Object(given).finishRequest ?? (() => request.end())
      finish(request, webSocket)
    }
    return Object.assign({}, given, { finishRequest })
  }

  /** @param {MqttClient} client */
  watch(client) {
    const stream = (this.#stream = Object(client.stream))
    stream.on('data', (/** @type {Uint8Array} */ { length }) => {
      this.#receivedAt = performance.now()
      this.isReceivingUnseen = Boolean(stream.socket) && length >= MESSAGE_BYTES
      this.#note(this.isReceivingUnseen)
    })
    client.on('connect', () => this.#socket?.on('data', () => this.#note(false)))
    client.on('packetsend', () => (this.#timer ??= setTimeout(this.#sample, SAMPLE_MS)))
  }

  /** The time since the last sign of life, ms. */
  get silence() {
    return performance.now() - this.#aliveAt
  }

  stop() {
    this.#isStopped = true
    clearTimeout(this.#timer)
  }

  /** @param {boolean} isPart */
  #note(isPart) {
    this.#aliveAt = performance.now()
    this.signs++
    if (isPart) this.parts++
  }

  /** The socket of a dead link accepts bytes too, until it is full. Only a backlog that shrinks proves that the peer reads. */
  #sample = async () => {
    const { _handle: handle, socket: webSocket } = this.#socket ?? this.#stream
    // The parent is the TCP connection beneath TLS.
    const tcp = handle?._parent ?? handle
    const isWaiting = this.#isUploading() && performance.now() - this.#receivedAt >= SAMPLE_MS
    const inSystem = tcp && isWaiting ? await unacknowledgedOf(tcp.fd) : 0
    const backlog = inSystem + (tcp?.writeQueueSize ?? webSocket?.bufferedAmount ?? 0)
    if (this.#backlog >= BACKLOG_BYTES_MIN && backlog < this.#backlog) this.#note(true)
    this.#backlog = backlog
    this.#timer = !this.#isStopped && (backlog || this.#isUploading()) ? setTimeout(this.#sample, SAMPLE_MS) : undefined
  }
}
