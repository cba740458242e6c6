import { useLiveState, useTopic, useTopics } from 'banyan-live/react'
import { createRoot } from 'react-dom/client'

import { add, litresOf, nameOf, plants, remove, STATES, water } from './garden'

function Garden() {
  const state = useLiveState(plants)
  const all = useTopics(plants)
  const fern = useTopic(plants, 'garden/fern')
  return (
    <>
      <p role="status">
        {STATES[state]} {all.filter((plant) => plant.pending).length} pending.
      </p>
      <p>{fern ? `The fern has ${litresOf(fern)} L of water.` : 'Add a fern.'}</p>
      <form
        onSubmit={(event) => {
          event.preventDefault()
          add(event.currentTarget)
        }}
      >
        <input name="name" aria-label="Name" placeholder="Name" pattern="[^\/+#]+" title="Without /, + and #" required />
        <button>Add</button>
      </form>
      <ul>
        {all.map((plant) => (
          <li key={plant.topic}>
            <b>{nameOf(plant)}</b>
            {plant.pending && <mark>pending</mark>}
            <span>{litresOf(plant)} L</span>
            <button onClick={() => water(plant)}>Water</button>
            <button onClick={() => remove(plant)}>Remove</button>
          </li>
        ))}
      </ul>
    </>
  )
}

createRoot(document.querySelector('main')!).render(<Garden />)
