// Runs PouchDB's tests of views against a Banyan node. Exit code 1 if a result is not as exceptions.mjs expects.

import { basename, resolve } from 'node:path'

import Mocha from 'mocha'

import { DIFFERENT, DIFFERENT_BY_TIMING, NOT_APPLICABLE } from './exceptions.mjs'
import './globals.mjs'

const [checkout] = process.argv.slice(2)
if (!checkout) {
  console.error('usage: [BANYAN_ENDPOINT=URL] node run.mjs POUCHDB_CHECKOUT')
  process.exit(2)
}

/** @type {(reasons: Record<string, string[]>, test: Mocha.Test) => string | undefined} */
const reasonIn = (reasons, test) => Object.keys(reasons).find((reason) => reasons[reason].includes(test.title))

/** @type {(test: Mocha.Test, error?: Error) => [verdict: string, reason?: string]} */
function judge(test, error) {
  if (test.pending) return ['not applicable', reasonIn(NOT_APPLICABLE, test) ?? 'disabled in PouchDB']
  const race = reasonIn(DIFFERENT_BY_TIMING, test)
  if (race) return ['different', `${race} (${error?.message ?? 'passed in this run'})`]
  const difference = reasonIn(DIFFERENT, test)
  if (error) return difference ? ['different', `${difference} (${error.message})`] : ['FAILED', error.stack]
  return difference ? ['FAILED', 'it passes: remove it from exceptions.mjs'] : ['passed']
}

/**
 * The tests of each verdict. Most run twice, with a stored and with a temporary view, and count once.
 *
 * @type {Record<string, Set<string>>}
 */
const results = { passed: new Set(), different: new Set(), 'not applicable': new Set(), FAILED: new Set() }

/** @type {(test: Mocha.Test, error?: Error) => void} */
function record(test, error) {
  const [verdict, reason] = judge(test, error)
  const name = `${basename(test.file ?? '')}: ${test.title}`
  const identity = name + test.body // titles are not unique
  if (reason && !results[verdict].has(identity)) console.log(`${verdict}: ${name}\n    ${reason}`)
  results[verdict].add(identity)
}

const mocha = new Mocha({ timeout: 60_000, reporter: Mocha.reporters.Base })
for (const name of ['mapreduce', 'persisted', 'views']) mocha.addFile(resolve(checkout, `tests/mapreduce/test.${name}.js`))
await mocha.loadFilesAsync()
mocha.suite.eachTest((test) => (test.pending ||= Boolean(reasonIn(NOT_APPLICABLE, test))))

const runner = mocha.run(() => {
  console.log(Object.entries(results).map(([verdict, tests]) => `${tests.size} ${verdict.toLowerCase()}`).join(', '))
  process.exit(results.FAILED.size > 0 ? 1 : 0)
})
runner.on('pass', record).on('fail', record).on('pending', record)
