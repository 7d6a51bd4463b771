// The sortable table of the memory of each prefix.

import { go } from './address.js'
import { $, bytes, h, show, wide } from './draw.js'
import { count, percent, size } from './format.js'
import { compare, prefixPattern } from './tree.js'

/** The ascending order of each column. */
const COLUMNS = {
  Prefix: ([one], [other]) => compare(one.text, other.text),
  Keys: ([, one], [, other]) => one.keys - other.keys,
  Mean: ([, one], [, other]) => one.memory / one.keys - other.memory / other.keys,
  Memory: ([, one], [, other]) => one.memory - other.memory
}

const order = { column: 'Memory', sign: -1 }
let shown = null

function heading(column) {
  const sort = column !== order.column ? null : order.sign > 0 ? 'ascending' : 'descending'
  return h('th', { scope: 'col', class: column === 'Prefix' ? null : 'number', 'aria-sort': sort }, h('button', { type: 'button', 'data-sort': column }, column))
}

function name(prefix) {
  if (prefix.text === '') return h('span', { class: 'faint' }, '(no prefix)')
  const pattern = prefixPattern(prefix)
  return h('div', { class: 'entry' },
    h('button', { type: 'button', class: 'key', title: 'Show its largest keys', 'data-pattern': pattern, 'data-show': 'largest' }, bytes(prefix)),
    pattern === shown.pattern ? h('span', { class: 'faint' }, 'with no further level')
      : h('button', { type: 'button', class: 'small', 'aria-label': `Split ${prefix.text}`, 'data-pattern': pattern, 'data-show': 'prefixes' }, 'Split'))
}

function row(label, { keys, memory, missed }) {
  const more = missed > 0 ? '+' : ''
  return h('tr', {}, h('td', {}, label),
    [count(keys) + more, size(memory / keys), size(memory) + more, percent(memory / shown.total.memory)].map(text => h('td', { class: 'number' }, text)))
}

/** `report` is the backend's latest reply, with the `pattern` of its search; null for no table. */
export function draw(report) {
  shown = report
  if (!report?.total.keys) return show($('prefixes'))
  const rows = report.prefixes.toSorted((one, other) => order.sign * COLUMNS[order.column](one, other))
  const missed = Math.max(...rows.map(([, usage]) => usage.missed))
  show($('prefixes'),
    missed > 0 ? h('p', { class: 'faint' }, `There are too many prefixes to count all exactly. A total with + may lack up to ${size(missed)}.`) : '',
    wide('Memory by prefix', h('table', {},
      h('thead', {}, h('tr', {}, Object.keys(COLUMNS).map(heading), h('th', { scope: 'col', class: 'number' }, 'Share'))),
      h('tbody', {}, rows.map(([prefix, usage]) => row(name(prefix), usage)), report.rest.keys > 0 ? row(h('span', { class: 'faint' }, '(other keys)'), report.rest) : null))))
}

export function begin() {
  $('prefixes').addEventListener('click', event => {
    const { sort, ...search } = event.target.closest('button')?.dataset ?? {}
    if (search.pattern) go(search)
    if (!sort) return
    Object.assign(order, { column: sort, sign: sort === order.column ? -order.sign : sort === 'Prefix' ? 1 : -1 })
    draw(shown)
  })
}
