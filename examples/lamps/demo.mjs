// Serves the page until it is stopped: node demo.mjs [DATABASE_URL] [PAGE_PORT]

import { serve } from './serve.mjs'

const [database = 'http://127.0.0.1:8080/couch/home', port = '3000'] = process.argv.slice(2)
await serve(Number(port), database)
console.log(`Open http://localhost:${port}`)
