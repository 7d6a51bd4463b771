// The bar of all hash slots, coloured by shard.

import { known } from './api.js'
import { h, short } from './draw.js'

export const SLOTS = 16384

const nodeAt = place => known.state.nodes.find(node => node.place === place)

/** The backend assigns the colours, so that they survive a reload. */
const colourClass = place => place ? `c${nodeAt(place)?.colour ?? 7}` : 'unassigned'

export function swatch(place) {
  return h('svg', { class: 'swatch', width: 11, height: 11, 'aria-hidden': 'true' }, h('rect', { class: colourClass(place), width: 11, height: 11, rx: 2 }))
}

/** `ranges` are `[first, last, owner]`. Slots in `moving` get a mark below the bar. */
export function bar(ranges, moving, label, room) {
  const width = Math.max(room, 200)
  const scale = width / SLOTS
  const bands = ranges.map(([first, last, owner]) => {
    const length = (last - first + 1) * scale
    const isDown = nodeAt(owner)?.state === 'down'
    const name = owner === null ? 'unassigned' : short(owner)
    const text = [isDown ? `✕ ${name} unreachable` : name, isDown ? `✕ ${name}` : name].find(one => one.length * 7.5 + 6 < length)
    return h('g', { class: owner === null || isDown ? 'lost' : null },
      h('title', {}, `Slots ${first}–${last}: ${owner ?? 'unassigned'}`),
      h('rect', { class: isDown ? 'unassigned' : colourClass(owner), x: (first * scale).toFixed(2), y: 0, width: Math.max(length, 0.5).toFixed(2), height: 26 }),
      text ? h('text', { x: ((first + last) / 2 * scale).toFixed(1), y: 18, 'text-anchor': 'middle' }, text) : null)
  })
  const marks = moving.map(move => h('path', { class: 'mark', d: `M${(move.slot * scale).toFixed(1)} 28l-5 8h10z` }))
  return h('svg', { class: 'slots', width, height: moving.length > 0 ? 38 : 27, role: 'img', 'aria-label': label }, bands, marks)
}
