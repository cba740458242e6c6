// Texts that outlast a reload, if the browser permits storage.

/** @type {(area: 'localStorage' | 'sessionStorage', name: string) => { value: string }} */
function stored(area, name) {
  const key = `banyan-${name}`
  let value = ''
  try {
    value = window[area].getItem(key) ?? ''
  } catch {
    return { value }
  }
  return {
    get value() {
      return value
    },
    set value(text) {
      value = text
      if (text) window[area].setItem(key, text)
      else window[area].removeItem(key)
    },
  }
}

export const token = stored('sessionStorage', 'token')
/** `light`, `dark`, or empty for the theme of the system. */
export const theme = stored('localStorage', 'theme')
/** `off` disables the shortcuts of one character. */
export const singleKeys = stored('localStorage', 'single-keys')
/** The titles of the tree's optional columns that are shown, separated by spaces. */
export const columns = stored('localStorage', 'columns')
