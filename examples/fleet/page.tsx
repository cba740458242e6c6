// The page of a customer. It has no back end: it talks to the cluster, which checks the login and the rights.

import { connect, NotAllowed, type Database, type Row } from 'banyan-live'
import { useQuery } from 'banyan-live/react'
import { useState } from 'react'
import { createRoot } from 'react-dom/client'

const NODES = ['ws://127.0.0.1:8080/mqtt', 'ws://127.0.0.1:8081/mqtt', 'ws://127.0.0.1:8082/mqtt']
const SPEED_LIMITS = [50, 80, 100, 130]
const STATES = { loading: 'Loading…', live: 'Live', stale: 'Reconnecting…', closed: 'Closed' }

type Session = { db: Database; username: string }

/** Each field is one topic of the vehicle. Any of them can be missing, and a faulty device can write any value. */
type Vehicle = {
  state?: { battery?: unknown; speed?: unknown; place?: unknown }
  desired?: { speedLimit?: unknown }
  reported?: { speedLimit?: unknown }
  presence?: { online: boolean }
  alerts?: { 'low-battery'?: { since: string } }
}

const show = (value: unknown) => (typeof value === 'string' || typeof value === 'number' ? value : '–')

function Fleet({ db, username }: Session) {
  const { rows, state, error } = useQuery<Vehicle>(db, 'fleet/+/+', { orderBy: '$.state.battery' })
  return (
    <>
      <header>
        <h1>Fleet of {username}</h1>
        <p role="status" className={state}>
          {error?.message ?? STATES[state]}
        </p>
        <button onClick={() => location.reload()}>Sign out</button>
      </header>
      <table>
        <thead>
          <tr>
            <th>Vehicle</th>
            <th aria-sort="ascending">Battery ↑</th>
            <th>Place</th>
            <th>Speed</th>
            <th>Speed limit</th>
            <th>Alert</th>
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <VehicleRow key={row.topic} db={db} {...row} />
          ))}
        </tbody>
      </table>
    </>
  )
}

function VehicleRow({ db, topic, value }: { db: Database } & Row<Vehicle>) {
  const { state, desired, reported, presence, alerts } = value
  const name = topic.split('/')[2]
  const status = presence?.online ? 'online' : 'offline'
  const limit = show(desired?.speedLimit ?? reported?.speedLimit)
  const setLimit = (speedLimit: number) => db.patch(`${topic}/desired`, { speedLimit }, { create: true })
  return (
    <tr className={status}>
      <th scope="row">
        {name} <small>{status}</small>
      </th>
      <td className="battery">
        <meter max={100} low={20} optimum={100} value={Number(show(state?.battery)) || 0} /> {show(state?.battery)} %
      </td>
      <td className="place">{show(state?.place)}</td>
      <td className="speed">{show(state?.speed)} km/h</td>
      <td className="limit">
        <select
          aria-label={`Speed limit of ${name}`}
          value={limit}
          onChange={({ target }) => setLimit(Number(target.value)).catch((error) => window.alert(error.message))}
        >
          {[...new Set([...SPEED_LIMITS, limit])].map((option) => (
            <option key={option}>{option}</option>
          ))}
        </select>
        {limit === reported?.speedLimit ? <small>applied</small> : <small className="waiting">waiting</small>}
      </td>
      <td className="alert">{alerts?.['low-battery'] && <mark>Battery low</mark>}</td>
    </tr>
  )
}

function SignIn({ onSignIn }: { onSignIn: (session: Session) => void }) {
  const [problem, setProblem] = useState('')
  async function signIn(form: FormData) {
    const [username, password] = [String(form.get('username')), String(form.get('password'))]
    const db = connect(NODES, { username, password })
    try {
      // `connect` returns at once. The first call shows whether the login has worked.
      await db.queryOnce('fleet/+/+', { count: true })
      onSignIn({ db, username })
    } catch (error) {
      db.close()
      setProblem(error instanceof NotAllowed ? 'Wrong customer or password.' : String(error))
    }
  }
  return (
    <form action={signIn}>
      <h1>Fleet</h1>
      <label>
        Customer <input name="username" autoComplete="username" autoCapitalize="none" required />
      </label>
      <label>
        Password <input name="password" type="password" autoComplete="current-password" required />
      </label>
      <button>Sign in</button>
      <p role="alert">{problem}</p>
    </form>
  )
}

function App() {
  const [session, setSession] = useState<Session>()
  return session ? <Fleet {...session} /> : <SignIn onSignIn={setSession} />
}

createRoot(document.querySelector('main')!).render(<App />)
