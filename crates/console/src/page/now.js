// The last minutes: load, what takes the time, slow commands, clients.

import { $, bytes, clock, count, curve, findings, h, lasting, micros, percent, short, show, size } from './draw.js'
import { ask } from './main.js'
import { reveal } from './keys.js'

/** Latencies in microseconds at which the map takes the next colour. */
const STEPS = [16, 64, 256, 1000, 4000, 16000, 64000]

const CHARTS = [
  ['Operations per second', 'ops', count],
  ['Memory', 'memory', size],
  ['Clients', 'clients', count],
  ['Keys found', 'hits', percent, 1],
  ['Processors busy', 'cpu', value => (value ?? 0).toFixed(2)],
  ['Sent per second', 'output', size]
]

/** The answer that is drawn, for the line under the map. */
let shown = null

function chosen() {
  return $('now-node').value
}

function chart([title, name, format, limit], series) {
  const values = series[name]
  const real = values.filter(value => value !== null)
  const last = real.at(-1) ?? null
  const top = limit ?? Math.max(...real, name === 'cpu' ? 0.1 : 1) * 1.1
  const width = 300
  const seconds = series.at.length
  return h('figure', { 'data-id': name },
    h('figcaption', {}, title, h('strong', {}, last === null ? '–' : format(last))),
    h('svg', { viewBox: `0 0 ${width} 64`, preserveAspectRatio: 'none', 'aria-hidden': 'true' }, curve(values, width, 64, top)),
    h('p', { class: 'scale' }, h('span', {}, seconds > 1 ? `${lasting(seconds)} ago` : ''),
      h('span', {}, real.length > 1 ? `${format(Math.min(...real))} to ${format(Math.max(...real))}` : ''), h('span', {}, 'now')))
}

const level = time => STEPS.filter(step => time > step).length

/** One path for all cells of a colour, so that hundreds of cells are a few elements. */
function cells(row, width) {
  const paths = new Map()
  row.cells.forEach((cell, at) => {
    if (cell === null) return
    const to = level(cell[0])
    paths.set(to, `${paths.get(to) ?? ''}M${(at * width).toFixed(1)} 0h${Math.max(width - (width > 3 ? 1 : 0), 1).toFixed(1)}v18H${(at * width).toFixed(1)}z`)
  })
  return [...paths].sort(([one], [other]) => one - other).map(([to, d]) => h('path', { class: `h${to}`, d }))
}

function heat(commands) {
  if (commands.rows.length === 0) {
    return [h('h2', {}, 'What takes the time'), h('p', { class: 'faint' }, 'Nothing has run in the last seconds, or the first ten seconds are not over.')]
  }
  const columns = commands.rows[0].cells.length
  const room = Math.max($('heat').clientWidth - 520, 200)
  const width = Math.min(room / columns, 14)
  const head = ['Command', 'Processor', 'Calls/s', 'Mean', '99 % within']
  const labels = ['≤ 16 µs', '64 µs', '256 µs', '1 ms', '4 ms', '16 ms', '64 ms', 'more']
  return [
    h('h2', {}, 'What takes the time ', h('small', {}, `${lasting(columns * commands.step)}, a cell for ${commands.step} s; its colour is the time within which 99 of 100 calls ended`)),
    h('p', { class: 'legend', 'aria-hidden': 'true' }, labels.map((label, at) => h('span', {}, h('svg', { width: 14, height: 12 }, h('rect', { class: `h${at}`, width: 14, height: 12 })), label))),
    h('table', { class: 'heat' },
      h('thead', {}, h('tr', {}, head.map((text, at) => h('th', { scope: 'col', class: at > 0 ? 'number' : null }, text)), h('th', { scope: 'col' }, h('span', { class: 'scale' }, h('span', {}, `${lasting(columns * commands.step)} ago`), h('span', {}, 'now'))))),
      h('tbody', {}, commands.rows.map(row => h('tr', { 'data-id': row.name },
        h('th', { scope: 'row' }, row.name),
        h('td', { class: 'number', title: 'of one processor' }, percent(row.share)),
        h('td', { class: 'number' }, row.rate >= 10 ? count(row.rate) : row.rate.toPrecision(1)),
        h('td', { class: 'number' }, micros(row.mean)),
        h('td', { class: 'number' }, micros(row.slowest)),
        h('td', {}, h('svg', { class: 'cells', width: Math.ceil(columns * width), height: 18, 'data-row': row.name, 'data-width': width, 'aria-hidden': 'true' }, cells(row, width))))))),
    h('p', { id: 'cell', class: 'faint' }, commands.more > 0 ? `and ${commands.more} more commands` : '\u00a0')
  ]
}

function table(head, rows, none) {
  if (rows.length === 0) return h('p', { class: 'faint' }, none)
  return h('table', {},
    h('thead', {}, h('tr', {}, head.map(([text, kind]) => h('th', { scope: 'col', class: kind === 'number' ? kind : null }, text)))),
    h('tbody', {}, rows.map(row => h('tr', {}, row.map((cell, at) => h('td', { class: head[at][1] }, cell))))))
}

function slow(list) {
  return table([['When'], ['Took', 'number'], ['Command', 'code'], ['From']],
    list.map(one => [clock(one.at * 1000), micros(one.micros), one.words, [one.name || one.client, chosen() ? '' : h('span', { class: 'faint' }, ` at ${short(one.node)}`)]]),
    'None. slowlog-log-slower-than says from when on a command is slow.')
}

function clients({ count: all, list }) {
  return [
    table([['Client'], ['Does'], ['Idle', 'number'], ['Memory', 'number'], ['Unread', 'number']],
      list.map(one => [
        [one.name || one.address, ' ', h('span', { class: 'faint' }, [one.name ? one.address : '', one.library, one.user === 'default' ? '' : one.user].filter(Boolean).join(' '))],
        [one.command === 'NULL' ? '–' : one.command, ' ', one.kind ? h('span', { class: 'tag' }, one.kind) : null],
        lasting(one.idle), size(one.memory), one.unread > 0 ? size(one.unread) : '–'
      ]), 'None.'),
    all > list.length ? h('p', { class: 'faint' }, `${list.length} of ${all}: those that take the most memory`) : null
  ]
}

/** The servers to choose from; a choice stays as long as its server is there. */
export function choices(select, state, all) {
  const places = state.nodes.filter(node => node.role !== 'sentinel' || all !== 'all').map(node => node.place)
  const names = JSON.stringify(places)
  if (select.dataset.names === names) return
  const old = select.value
  select.dataset.names = names
  select.replaceChildren(h('option', { value: '' }, all), ...places.map(place => h('option', { value: place }, short(place))))
  select.value = places.includes(old) ? old : ''
}

/** Asks the servers to count for some seconds, and shows what has cost most. */
async function busiest() {
  $('count').disabled = true
  show($('busiest-about'), 'The servers count…')
  try {
    const answer = await ask('busiest', { node: chosen() }, '')
    const about = answer.seconds ? `In ${answer.seconds.toFixed(0)} seconds, by the time that their commands took.`
      : `By how often they are used, as the eviction policy has counted${answer.all ? '' : `; ${count(answer.looked)} keys were looked at`}.`
    show($('busiest-about'), answer.keys.length > 0 ? about : 'No key was asked for meanwhile.')
    const name = key => h('button', { type: 'button', class: 'key', 'data-key': JSON.stringify(key) }, bytes(key.key))
    const rows = answer.keys.map(key => answer.seconds
      ? [name(key), percent(key.share), size(key.bytes), short(key.node)]
      : [name(key), count(key.counter), short(key.node)])
    const head = answer.seconds ? [['Key'], ['Of all time', 'number'], ['Bytes/s', 'number'], ['Server']] : [['Key'], ['Counter', 'number'], ['Server']]
    $('busiest').replaceChildren(...(rows.length > 0 ? [table(head, rows, '')] : []))
  } catch (error) {
    show($('busiest-about'), error.message)
  }
  $('count').disabled = false
}

export async function draw(state) {
  choices($('now-node'), state, 'all')
  const node = state.nodes.find(one => one.place === chosen())
  show($('now-about'), node ? [node.version ?? '', node.state === 'up' ? `, runs for ${lasting(node.uptime)}` : ', does not answer'] : 'sums of all servers')
  const reasons = state.findings.filter(one => !chosen() || one.nodes.includes(chosen()))
  show($('reasons'), reasons.length > 0 ? findings(reasons.slice(0, 5)) : h('p', { class: 'calm' }, 'Nothing unusual.'))
  shown = await ask('now', { node: chosen() })
  show($('charts'), CHARTS.map(one => chart(one, shown.series)))
  show($('heat'), heat(shown.commands))
  show($('slow'), slow(shown.slow))
  show($('clients'), clients(shown.clients))
}

export function begin() {
  $('now-node').addEventListener('change', () => dispatchEvent(new Event('hashchange')))
  $('count').addEventListener('click', busiest)
  $('busiest').addEventListener('click', event => {
    const button = event.target.closest('button.key')
    if (button) reveal(JSON.parse(button.dataset.key))
  })
  $('heat').addEventListener('mousemove', event => {
    const map = event.target.closest('svg.cells')
    if (!map) return
    const at = Math.floor((event.clientX - map.getBoundingClientRect().left) / Number(map.dataset.width))
    const { from, step, rows } = shown.commands
    const cell = rows.find(row => row.name === map.dataset.row)?.cells[at]
    const time = clock((from + at * step) * 1000)
    show($('cell'), cell ? `${time} ${map.dataset.row}: ${count(cell[1])} calls, 99 of 100 within ${micros(cell[0])}` : `${time} ${map.dataset.row}: no calls`)
  })
}

