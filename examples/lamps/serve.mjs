// Serves the files of the page.

import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { extname } from 'node:path'

/** @type {Record<string, string>} */
const TYPES = { '.html': 'text/html', '.css': 'text/css', '.js': 'text/javascript', '.mjs': 'text/javascript' }

/** @type {(port: number, database: string) => Promise<void>} */
export async function serve(port, database) {
  const server = createServer(({ url }, response) => {
    const path = new URL(`http://localhost/.${url}`).pathname.replace(/\/$/, '/index.html')
    if (path === '/settings.json') return response.end(JSON.stringify({ database }))
    readFile(new URL(`.${path}`, import.meta.url)).then(
      (content) => response.writeHead(200, { 'Content-Type': TYPES[extname(path)] ?? 'text/plain' }).end(content),
      () => response.writeHead(404).end(),
    )
  })
  await once(server.listen(port, '127.0.0.1'), 'listening')
}
