// Groups keys by their prefixes, split at a separator, and flattens the open groups into rows.

import { hex, toBytes } from './format.js'

/** Rows shown per group until the user asks for more. */
const ROWS = 100

export const compare = new Intl.Collator('en', { numeric: true }).compare

/** A SCAN pattern for the keys of a group. The backend reads \xNN as one literal byte. */
export function prefixPattern(group) {
  const literal = byte => byte > 32 && byte < 127 && !'*?[]\\'.includes(String.fromCharCode(byte)) ? String.fromCharCode(byte) : `\\x${hex([byte])}`
  return `${toBytes(group).map(literal).join('')}*`
}

/** The groups and single keys directly below a prefix of `length` characters. A prefix with only one key is not a group. */
function children(keys, length, separator) {
  const prefixes = new Map()
  const leaves = []
  for (const key of keys) {
    const { text, escaped } = key.key
    const at = separator === '' ? -1 : text.indexOf(separator, length)
    if (at < 0) {
      leaves.push(key)
      continue
    }
    const prefix = text.slice(0, at + separator.length)
    // The same text means other bytes in an escaped name.
    const id = `${escaped && prefix.includes('\\') ? 'x' : 't'}${prefix}`
    if (!prefixes.has(id)) prefixes.set(id, { id, text: prefix, escaped, keys: [], count: 0, memory: 0 })
    const group = prefixes.get(id)
    group.keys.push(key)
    group.count += 1
    group.memory += key.memory
  }
  const groups = [...prefixes.values()]
  return [
    ...groups.filter(group => group.count > 1).sort((one, other) => compare(one.text, other.text)).map(group => ({ group, label: group.text.slice(length) })),
    ...leaves.concat(groups.filter(group => group.count === 1).map(group => group.keys[0]))
      .sort((one, other) => compare(one.key.text, other.key.text)).map(key => ({ key, label: key.key.text.slice(length) || key.key.text }))
  ]
}

/**
 * The visible rows: `{ key }`, `{ group }`, or `{ hidden }` after a long group. `opened` holds the IDs of open groups, and `extended`
 * how often more rows of a group were requested. An empty separator gives a flat list.
 */
export function rows(keys, { opened, extended }, separator) {
  const below = (parent, depth) => {
    const all = children(parent.keys, parent.text.length, separator)
    const limit = ROWS * (1 + (extended.get(parent.id) ?? 0))
    const shown = all.slice(0, limit).flatMap(child => {
      const isOpen = child.group !== undefined && opened.has(child.group.id)
      return [{ ...child, depth, isOpen }, ...(isOpen ? below(child.group, depth + 1) : [])]
    })
    return all.length > limit ? [...shown, { hidden: all.length - limit, id: parent.id, depth }] : shown
  }
  return below({ id: '', text: '', keys }, 0)
}
