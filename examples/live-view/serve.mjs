// Serves the files of the page.

import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'

const TYPES = new Map([
  ['/index.html', 'text/html'],
  ['/style.css', 'text/css'],
  ['/page.mjs', 'text/javascript'],
  ['/table.mjs', 'text/javascript'],
  ['/node_modules/mqtt/dist/mqtt.esm.js', 'text/javascript'],
])

/**
 * Returns the URL of the page. Its host is `localhost`, which the playground allows as an origin.
 *
 * @type {(port: number, nodes: string[]) => Promise<string>}
 */
export async function serve(port, nodes) {
  const server = createServer(async ({ url = '/' }, response) => {
    const path = url.split('?')[0].replace(/\/$/, '/index.html')
    if (!TYPES.has(path)) return response.writeHead(404).end()
    response.writeHead(200, { 'Content-Type': TYPES.get(path) }).end(await readFile(new URL(`.${path}`, import.meta.url)))
  })
  await once(server.listen(port, '127.0.0.1').unref(), 'listening')
  return `http://localhost:${port}/?nodes=${nodes}`
}
