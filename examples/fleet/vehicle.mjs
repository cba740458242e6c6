// A simulated vehicle: node vehicle.mjs CUSTOMER NAME [BATTERY]

import { connect } from 'banyan-live'

import { NODES, secret } from './cluster.mjs'

const PLACES = ['Depot', 'Harbour', 'Old town', 'Airport', 'Ring road', 'Station', 'Market']

const [customer, name, charge = '100'] = process.argv.slice(2)
if (!name) throw new Error('usage: node vehicle.mjs CUSTOMER NAME [BATTERY]')

const root = `fleet/${customer}/${name}`
const db = connect(NODES, { username: name, password: secret(name), mqtt: { clientId: name } })

const settings = { speedLimit: 100 }
const desired = db.live(`${root}/desired`)

function applySettings() {
  const { speedLimit } = Object(desired.get(`${root}/desired`)?.value)
  if (typeof speedLimit === 'number' && speedLimit >= 30 && speedLimit <= 130) settings.speedLimit = speedLimit
  db.queue.put(`${root}/reported`, settings)
}

await desired.ready
applySettings()
desired.on('change', applySettings)

const anyPlace = () => PLACES[Math.floor(Math.random() * PLACES.length)]
let battery = Number(charge)
let place = anyPlace()

function drive() {
  const speed = Math.round(settings.speedLimit * (0.6 + 0.4 * Math.random()))
  battery = battery > 5 ? battery - speed / 200 : 100
  if (Math.random() < 0.1) place = anyPlace()
  db.queue.put(`${root}/state`, { battery: Math.round(battery), speed, place })
}

drive()
setInterval(drive, 2000)
console.log(`${name} is driving. Ctrl-C stops it.`)
