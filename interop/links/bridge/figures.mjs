// The figures of a row, and the verdict on them.

/**
 * @typedef {object} Figure
 * @property {number} value
 * @property {number} [goal] the best value, which the link must have
 * @property {number} [factor] the link may have this multiple of the bridge's value
 *
 * @typedef {Record<string, Figure>} Figures
 */

/** @type {(value: number, goal: number) => Figure} */
export const exactly = (value, goal) => ({ value, goal })

/** @type {(value: number) => Figure} */
export const cost = (value) => ({ value, factor: 2 })

/** @param {Figures | Error} result */
export function show(result) {
  if (result instanceof Error) return result.message.trim().replaceAll('\n', ' ')
  return Object.entries(result)
    .map(([name, { value, goal }]) => `${name} ${Number(value.toFixed(1))}${goal ? ` of ${goal}` : ''}`)
    .join(', ')
}

/** @type {(link: Figures | Error, bridge: Figures | Error) => string[]} */
export function faultsOf(link, bridge) {
  if (bridge instanceof Error) return ['the bridge has no result, so the row compares nothing']
  if (link instanceof Error) return ['worse than the bridge: the link has no result']
  return Object.entries(link).flatMap(([name, { value, goal, factor }]) => {
    const other = bridge[name]?.value
    if (factor) return value <= factor * other ? [] : [`more than ${factor} times the bridge's: ${name}`]
    if (value === goal) return []
    const isWorse = Math.abs(value - Number(goal)) > Math.abs(other - Number(goal))
    return [`${isWorse ? 'worse than the bridge' : 'misses the goal'}: ${name}`]
  })
}
