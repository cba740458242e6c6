// The data of both pages.

import { connect, type TopicRecord } from 'banyan-live'
import { z } from 'zod'

const Plant = z.object({ water: z.number() })
export type PlantRecord = TopicRecord<z.infer<typeof Plant>>

const db = connect(['ws://127.0.0.1:8080/mqtt', 'ws://127.0.0.1:8081/mqtt'], { store: 'garden' })
export const plants = db.live('garden/+', { schema: Plant })
db.on('refused', ({ error }) => alert(`Not saved: ${error.message}`))

export const STATES = {
  loading: 'Connecting…',
  live: 'Up to date.',
  stale: 'Offline: changes are sent later.',
  closed: 'No access.',
}

export const nameOf = ({ topic }: PlantRecord) => topic.slice('garden/'.length)
export const litresOf = (plant: PlantRecord) => (plant.issues ? 0 : plant.value.water)
export const water = (plant: PlantRecord) => db.queue.put(plant.topic, { water: litresOf(plant) + 1 }).catch(alert)
export const remove = (plant: PlantRecord) => db.queue.delete(plant.topic).catch(alert)

export function add(form: HTMLFormElement) {
  db.queue.put(`garden/${new FormData(form).get('name')}`, { water: 0 }).catch(alert)
  form.reset()
}
