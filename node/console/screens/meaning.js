// The version whose rules apply to a sink or a policy.

import { field } from '../ui/form.js'

/**
 * Nothing if the present rules apply. The empty choice keeps the stored meaning.
 *
 * @param {Api['Meaning'] | null} [meaning]
 */
export const meaningField = (meaning) =>
  meaning !== '0.5' &&
  field('Meaning', 'meaning', '', {
    options: {
      '': meaning ? 'Keep 0.4' : 'Keep the present rules',
      ...(meaning ? {} : { 0.4: '0.4: the former rules' }),
      0.5: '0.5: the present rules',
    },
    hint: 'Version 0.5 has changed what some settings do. The warnings name them.',
  })
