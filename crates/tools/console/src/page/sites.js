// A card for each active-active site, with its servers and its links to the other sites.

import { h, status } from './draw.js'
import { several } from './format.js'

/** Servers that a card names. */
const NAMED = 4

function servers(site) {
  const named = site.servers.slice(0, NAMED).map(({ place, role }) => `${place} ${role === 'away' ? 'unreachable' : role}`)
  const rest = site.servers.length - named.length
  return `${named.join(', ')}${rest > 0 ? ` and ${rest} more` : ''} · ${several(site.keys, 'key')}`
}

function card(site, at) {
  return h('section', { class: 'shard', 'data-id': site.name, 'aria-label': `Site ${site.name}` },
    h('h3', {}, site.name, ' ', at === 0 ? h('span', { class: 'tag' }, 'this site') : null),
    h('p', { class: site.unchecked ? 'warning' : 'faint' }, site.unchecked ? `Not checked: ${site.unchecked}` : servers(site)),
    h('ul', {}, site.links.map(link => h('li', {}, status(link.healthy ? 'good' : 'warning'), ' to ', h('b', {}, link.peer), `: ${link.text}`))))
}

export function sites(all) {
  if (all.length === 0) return null
  return [h('h2', {}, 'Active-active sites'), h('div', { class: 'cards' }, all.map(card)), h('h2', {}, `Nodes of ${all[0].name}`)]
}
