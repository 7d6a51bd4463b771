// The table of commands in the Load view, with a heat map of their p99 latency.

import { $, h, show, wide } from './draw.js'
import { clock, duration, micros, percent, rate, several } from './format.js'

/** The latencies in microseconds at which the heat map changes colour. */
const STEPS = [16, 64, 256, 1000, 4000, 16000, 64000]
const LABELS = ['≤ 16 µs', '64 µs', '256 µs', '1 ms', '4 ms', '16 ms', '64 ms', 'more']

let shown = null

/** One path for all cells of a colour, so that hundreds of cells are a few elements. */
function cells(row, width) {
  const paths = new Map()
  row.cells.forEach((cell, at) => {
    if (cell === null) return
    const level = STEPS.filter(step => cell[0] > step).length
    const x = (at * width).toFixed(1)
    paths.set(level, `${paths.get(level) ?? ''}M${x} 0h${Math.max(width - (width > 3 ? 1 : 0), 1).toFixed(1)}v18H${x}z`)
  })
  return [...paths].sort(([one], [other]) => one - other).map(([level, d]) => h('path', { class: `h${level}`, d }))
}

function heatMap(commands) {
  const columns = commands.rows[0].cells.length
  const width = Math.min(Math.max($('heat').clientWidth - 520, 200) / columns, 24)
  const period = duration(columns * commands.step)
  return [
    h('h2', {}, 'Commands ', h('small', {}, `last ${period}`)),
    h('p', { class: 'legend', 'aria-hidden': 'true' }, h('span', {}, `p99 per ${commands.step} s:`),
      LABELS.map((label, at) => h('span', {}, h('svg', { width: 14, height: 12 }, h('rect', { class: `h${at}`, width: 14, height: 12 })), label))),
    wide('Commands', h('table', { class: 'heat' },
      h('thead', {}, h('tr', {}, ['Command', 'CPU', 'Calls/s', 'Mean', 'p99'].map((text, at) => h('th', { scope: 'col', class: at > 0 ? 'number' : null }, text)),
        h('th', { scope: 'col' }, h('span', { class: 'scale' }, h('span', {}, `${period} ago`), h('span', {}, 'now'))))),
      h('tbody', {}, commands.rows.map(row => h('tr', { 'data-id': row.name },
        h('th', { scope: 'row' }, row.name),
        [percent(row.share), rate(row.rate), micros(row.mean), row.slowest === null ? '–' : `≤ ${micros(row.slowest)}`].map(text => h('td', { class: 'number' }, text)),
        h('td', {}, h('svg', { class: 'cells', width: Math.ceil(columns * width), height: 18, 'data-row': row.name, 'data-width': width, 'aria-hidden': 'true' }, cells(row, width)))))))),
    h('p', { id: 'cell', class: 'faint' }, commands.more > 0 ? `and ${several(commands.more, 'more command')}` : '\u00a0')
  ]
}

export function draw(commands) {
  shown = commands
  show($('heat'), commands.rows.length > 0 ? heatMap(commands)
    : [h('h2', {}, 'Commands'), h('p', { class: 'faint' }, 'No client commands yet. Statistics are sampled every five seconds or less often.')])
}

export function begin() {
  $('heat').addEventListener('mousemove', event => {
    const map = event.target.closest('svg.cells')
    if (!map) return
    const at = Math.floor((event.clientX - map.getBoundingClientRect().left) / Number(map.dataset.width))
    const cell = shown.rows.find(row => row.name === map.dataset.row)?.cells[at]
    const time = clock((shown.from + at * shown.step) * 1000)
    show($('cell'), `${time} ${map.dataset.row}: ${cell ? `${several(cell[1], 'call')}, p99 ≤ ${micros(cell[0])}` : 'no calls'}`)
  })
}
