// Types that all modules use. `interop/run console/types` generates the imported file from /openapi.json.

import type { components, paths } from '../../interop/console/banyan.js'

type Json<T> = T extends { content: { 'application/json': infer Content } } ? Content : never
type Present<T> = [NonNullable<T>] extends [never] ? unknown : NonNullable<T>

declare global {
  type Api = components['schemas']
  type Path = keyof paths
  type Method = 'get' | 'put' | 'post' | 'delete'

  /** The parameters of a call, those in its path and those in its query. */
  type Query<P extends Path, M extends Method> = paths[P][M] extends { parameters: { path?: infer A; query?: infer B } }
    ? Present<A> & Present<B> & object
    : never
  type Sent<P extends Path, M extends Method> = paths[P][M] extends { requestBody?: infer B } ? Json<B> : never
  type Answer<P extends Path, M extends Method> = paths[P][M] extends { responses: infer R }
    ? Json<R[keyof R & (200 | 201 | 202)]>
    : never

  /** The children of an element. Strings become text. */
  type Content = Node | string | number | false | null | undefined | Content[]

  /** A page of the manual, or a part of it. */
  type Markup = string | [keyof HTMLElementTagNameMap, Record<string, string>, ...Markup[]]

  /** The address `#/SCREEN/PATH?QUERY`. */
  type Route = { path: string; query: URLSearchParams }

  /**
   * Fills `root` and keeps it current until `signal` aborts. If it returns a function, that function handles further routes
   * of the same screen; otherwise each of them opens the screen again.
   */
  type OpenScreen = (root: HTMLElement, route: Route, signal: AbortSignal) => void | ((route: Route) => void)
}
