// A TCP proxy that passes a limited number of bytes a second in each direction.

import { once } from 'node:events'
import { connect, createServer } from 'node:net'

import { freePort } from '../../support/sandbox.mjs'

const TICK_MS = 20

/** Its `rate` can change at any time. At 0 the link is dead: it neither passes bytes nor closes. */
export async function throttle(target) {
  const proxy = { port: await freePort(), rate: 2 ** 30 }
  function pass(from, to) {
    const timer = setInterval(() => {
      // An empty read makes the stream fill its buffer.
      from.read(0)
      for (let room = (proxy.rate * TICK_MS) / 1000; room >= 1 && from.readableLength;) {
        const bytes = from.read(Math.min(Math.floor(room), from.readableLength))
        room -= bytes.length
        to.write(bytes)
      }
    }, TICK_MS)
    from.on('error', () => {}).on('close', () => (clearInterval(timer), to.destroy()))
  }
  const settings = { noDelay: true, highWaterMark: 2 ** 15 }
  const server = createServer(settings, (client) => {
    const node = connect({ ...settings, port: target, host: '127.0.0.1' })
    pass(client, node)
    pass(node, client)
  })
  await once(server.listen(proxy.port, '127.0.0.1'), 'listening')
  return proxy
}
