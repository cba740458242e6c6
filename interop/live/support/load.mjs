// Loads `plants/#` once: load.mjs bare|live PORT TOPICS. The bare client only parses the payloads into a map.

import assert from 'node:assert/strict'

import mqtt from 'mqtt'

import { connect } from '../../../clients/js/src/index.js'

const [kind, port, topics] = process.argv.slice(2)
const url = `mqtt://127.0.0.1:${port}`

const loaders = {
  bare: () =>
    new Promise((resolve) => {
      const values = new Map()
      mqtt
        .connect(url, { protocolVersion: 5, properties: { userProperties: { 'banyan-annotate': 'on' } } })
        .subscribe('plants/#', { qos: 1, properties: { userProperties: { 'banyan-marker': 'on' } } })
        .on('message', (topic, payload) => (topic === '$SYS/marker' ? resolve(values) : values.set(topic, JSON.parse(payload))))
    }),
  async live() {
    const plants = connect(url).live('plants/#')
    await plants.ready
    return plants
  },
}

function memory() {
  globalThis.gc()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}

const [before, start] = [memory(), performance.now()]
const loaded = await loaders[kind]()
console.log(JSON.stringify({ seconds: (performance.now() - start) / 1000, bytes: memory() - before }))
assert.equal(loaded.size, Number(topics))
process.exit()
