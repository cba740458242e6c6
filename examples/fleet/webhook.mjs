// Receives the alerts from the sink. It stands for a system that knows nothing of MQTT, such as a ticket system.

import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'

import { Webhook } from 'standardwebhooks'

import { secret } from './cluster.mjs'

/** @typedef {{ kind: string, topic?: string, json?: unknown }} Item */

createServer(async (request, response) => {
  try {
    // Read for each request, because the tutorial creates the secret after this program has started.
    const webhook = new Webhook(secret('webhook'))
    const items = /** @type {Item[]} */ (webhook.verify(await text(request), Object(request.headers)))
    for (const { kind, topic, json } of items) console.log('webhook:', kind, topic ?? '', JSON.stringify(json) ?? '')
    response.writeHead(204).end()
  } catch (error) {
    response.writeHead(401).end(String(error))
  }
}).listen(3001, '127.0.0.1')
