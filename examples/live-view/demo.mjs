// Defines the view, serves the page, and writes readings until it is stopped: node demo.mjs [HOST:PORT,…] [PAGE_PORT]

import { setTimeout as sleep } from 'node:timers/promises'

import { VIEW, call, change } from './plant.mjs'
import { serve } from './serve.mjs'

const [addresses = '127.0.0.1:8080,127.0.0.1:8081,127.0.0.1:8082', port = '3000'] = process.argv.slice(2)
const nodes = addresses.split(',')
await call(nodes, 'PUT', 'views/hot', VIEW)
await change(nodes, 48)
console.log(`Open ${await serve(Number(port), nodes)}`)
for (;;) {
  await change(nodes, 1).catch((error) => console.error(error.message))
  await sleep(200)
}
