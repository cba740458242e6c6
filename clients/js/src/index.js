// index.d.ts describes the interface, and clients/README.md the modules.

import { Database } from './database.js'

export { DELETE, KEEP } from './database.js'
export {
  BanyanError,
  ConditionFailed,
  HandlerFailed,
  NoAnswer,
  NotAllowed,
  OutcomeUnknown,
  PartialResult,
  Refused,
  Superseded,
  Unavailable,
} from './errors.js'

/** @type {typeof import('../index.js').connect} */
export const connect = (urls, options = {}) => new Database([urls].flat(), options)
