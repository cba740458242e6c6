// Serves the page, and runs each program of the fleet in a process of its own.

import { fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'

import { context } from 'esbuild'

import { secret } from './cluster.mjs'

// van-1 is left out, because the reader of the tutorial plays it.
const PROGRAMS = [
  'webhook.mjs',
  'vehicle.mjs acme van-2 20',
  'vehicle.mjs acme van-3 64',
  'vehicle.mjs acme van-4 45',
  'vehicle.mjs acme van-5 88',
  'vehicle.mjs globex truck-1 73',
  'vehicle.mjs globex truck-2 36',
]

const folder = fileURLToPath(new URL('.', import.meta.url))
const logins = ['acme', 'globex'].map((user) => `  as ${user} with the password ${secret(user)}`)

// esbuild compiles the page for each request, so a reload shows your edits.
const page = await context({
  absWorkingDir: folder,
  entryPoints: ['page.tsx'],
  bundle: true,
  format: 'esm',
  outdir: 'public',
  write: false,
})
await page.serve({ servedir: `${folder}public`, host: '127.0.0.1', port: 3000 })

const children = PROGRAMS.map((line) => line.split(' ')).map(([file, ...parameters]) => fork(folder + file, parameters))
process.on('exit', () => children.forEach((child) => child.kill()))
process.on('SIGTERM', () => process.exit())

console.log(`Open http://localhost:3000 and sign in\n${logins.join('\n')}\nCtrl-C stops all programs.\n`)
