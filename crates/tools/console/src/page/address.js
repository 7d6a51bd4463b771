// The address bar, which alone holds the view, the dataset, the database and the search: `#keys?db=3&pattern=user:*&key=user:1`.
// So a reload, a link, Back and Forward all lead to the same state.

import { known } from './api.js'

/** The parameters, with the values that are left out of the address. `hex` is the open key if its name is not text. */
const DEFAULTS = { db: null, dataset: '', node: '', pattern: '', type: '', show: '', separator: ':', key: null, hex: null }

export function address() {
  const [, view, query] = location.hash.match(/^#?([^?]*)(.*)/)
  return { ...DEFAULTS, db: String(known.about?.database ?? 0), ...Object.fromEntries(new URLSearchParams(query)), view }
}

/** The fragment of the current address with these changes. */
export function link(changes) {
  const all = { ...address(), ...changes }
  const parameters = Object.keys(DEFAULTS).filter(name => all[name] !== DEFAULTS[name]).map(name => [name, all[name]])
  return `#${all.view}?${new URLSearchParams(parameters)}`.replaceAll('%3A', ':')
}

/** Changes the address. Only Keys adds history entries by default: in Prompt, Back must not change the target of the next command. */
export function go(changes, { replace = (changes.view ?? address().view) !== 'keys' } = {}) {
  if (link(changes) !== link({})) history[replace ? 'replaceState' : 'pushState'](null, '', link(changes))
  dispatchEvent(new Event('hashchange'))
}

/** The change that opens a key, or with null closes it. */
export function opening(key) {
  const isText = key && !key.key.escaped && !key.key.whole
  return { key: isText ? key.key.text : null, hex: key && !isText ? key.id : null }
}
