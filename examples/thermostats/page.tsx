import { HandlerFailed, NoAnswer, type Database, type Live, type TopicRecord } from 'banyan-live'
import { useLive, useLiveState, useTopic, useTopics } from 'banyan-live/react'
import { StrictMode, useActionState, useState } from 'react'
import { createRoot } from 'react-dom/client'
import { z } from 'zod'

import { resume, signIn, signOut, type Session } from './session'

const Desired = z.object({ target: z.number() })
const Reported = z.object({ target: z.number().nullable(), measured: z.number() })
type Desired = z.infer<typeof Desired>
type Reported = z.infer<typeof Reported>

const STATES = { loading: 'Connecting…', live: 'Up to date.', stale: 'Offline: changes are sent later.', closed: 'No access.' }

const label = (target: number | null) => (target === null ? 'off' : `${target} °C`)

function Home({ user, db }: Session) {
  const settings = useLive(db, `homes/${user}/+/desired`, { schema: Desired })
  const reports = useLive(db, `homes/${user}/+/reported`, { schema: Reported })
  const state = useLiveState(settings)
  const rooms = useTopics(reports).filter(({ issues }) => !issues)
  return (
    <>
      <header>
        <p role="status">{STATES[state]}</p>
        <button onClick={signOut}>Sign out {user}</button>
      </header>
      <ul>
        {state !== 'loading' && rooms.map((report) => <Room key={report.topic} db={db} settings={settings} report={report} />)}
      </ul>
      <Estimate user={user} db={db} />
    </>
  )
}

function Room({ db, settings, report }: { db: Database; settings?: Live<Desired>; report: TopicRecord<Reported> }) {
  const [, home, room] = report.topic.split('/')
  const topic = `homes/${home}/${room}/desired`
  const desired = useTopic(settings, topic)
  const target = desired && !desired.issues ? desired.value.target : null
  const progress = desired?.pending ? 'pending' : target !== report.value.target && 'not applied'
  const adjust = (step: number) => db.queue.put(topic, { target: target === null ? 20 : target + step }).catch(alert)
  return (
    <li>
      <div>
        <b>{room}</b> {progress && <mark>{progress}</mark>}
        <small>
          {report.value.measured.toFixed(1)} °C, set to {label(report.value.target)}
        </small>
      </div>
      <output>{label(target)}</output>
      <button aria-label="Cooler" onClick={() => adjust(-1)}>−</button>
      <button aria-label="Warmer" onClick={() => adjust(1)}>+</button>
      <button onClick={() => db.queue.delete(topic).catch(alert)}>Off</button>
    </li>
  )
}

function Estimate({ user, db }: Session) {
  const [answer, estimate, isWaiting] = useActionState(async () => {
    try {
      const options = { replyTo: `replies/${user}` }
      const { value } = await db.request<{ euros: number; worker: string }>(`homes/${user}/estimate`, { days: 30 }, options)
      return `€${value.euros} in 30 days (worker ${value.worker})`
    } catch (error) {
      if (error instanceof NoAnswer) return 'No worker has answered.'
      return error instanceof HandlerFailed ? error.detail : String(error)
    }
  }, '')
  return (
    <footer>
      <form action={estimate}>
        <button disabled={isWaiting}>Estimate cost</button>
      </form>
      <output>{isWaiting ? 'Waiting…' : answer}</output>
    </footer>
  )
}

function SignIn() {
  const [error, setError] = useState<Error>()
  return (
    <form action={(form) => signIn(String(form.get('user')), String(form.get('password'))).catch(setError)}>
      <label>
        User <input name="user" autoComplete="username" autoCapitalize="none" required />
      </label>
      <label>
        Password <input name="password" type="password" autoComplete="current-password" required />
      </label>
      <button>Sign in</button>
      <p role="alert">{error?.message}</p>
    </form>
  )
}

const session = resume()
createRoot(document.querySelector('main')!).render(<StrictMode>{session ? <Home {...session} /> : <SignIn />}</StrictMode>)
