// Serves the page, and runs each program of the fleet in a process of its own.

import { fork } from 'node:child_process'

import { context } from 'esbuild'

import { secret } from './cluster.mjs'

const PROGRAMS = [
  'webhook.mjs',
  'vehicle.mjs acme van-1 88',
  'vehicle.mjs acme van-2 20',
  'vehicle.mjs acme van-3 64',
  'vehicle.mjs acme van-4 45',
  'vehicle.mjs globex truck-1 73',
  'vehicle.mjs globex truck-2 36',
]

const logins = ['acme', 'globex'].map((user) => `  as ${user} with the password ${secret(user)}`)

// esbuild compiles the page for each request, so a reload shows your edits.
const page = await context({ entryPoints: ['page.tsx'], bundle: true, format: 'esm', outdir: 'public', write: false })
await page.serve({ servedir: 'public', host: '127.0.0.1', port: 3000 })

const children = PROGRAMS.map((line) => line.split(' ')).map(([file, ...parameters]) => fork(file, parameters))
process.on('exit', () => children.forEach((child) => child.kill()))
process.on('SIGTERM', () => process.exit())

console.log(`Open http://localhost:3000 and sign in\n${logins.join('\n')}\nCtrl-C stops all programs.\n`)
