// The time series of the Load view, drawn by uPlot. The caption shows the latest value, or the one under the cursor.
/* global uPlot */

import { $, h, short, show } from './draw.js'
import { clock, compact, count, percent, rate, size } from './format.js'

const HEIGHT = 130
const BYTE_STEPS = Array.from({ length: 50 }, (_, power) => 2 ** power)

/** `lines` maps keys of the backend's series to labels. The y axis runs from 0 to at least `floor`. */
const CHARTS = [
  { title: 'Commands/s', lines: { ops: '' }, format: count },
  { title: 'Errors/s', lines: { errors: 'all', redirections: 'redirections' }, format: rate },
  { title: 'Hit rate', lines: { hits: '' }, format: percent, tick: percent, floor: 1, limit: 1 },
  { title: 'Memory', lines: { memory: '' }, format: size, tick: size, steps: BYTE_STEPS, floor: 1024 },
  { title: 'Evictions/s', lines: { evicted: 'evicted', expired: 'expired' }, format: rate },
  { title: 'Replication lag', lines: { lag: '' }, format: size, tick: size, steps: BYTE_STEPS, floor: 1024 },
  { title: 'CPU (100% is one core)', lines: { cpu: '' }, format: percent, tick: percent, floor: 0.1 },
  { title: 'Clients', lines: { clients: '' }, format: count },
  { title: 'Network/s', lines: { output: 'out', input: 'in' }, format: size, tick: size, steps: BYTE_STEPS, floor: 1024 }
]

const plots = []
let failovers = []

/** A function, so that each redraw takes the colour of the current theme. */
export const colour = name => () => getComputedStyle(document.documentElement).getPropertyValue(name).trim()

export const axisStyle = { stroke: colour('--faint'), font: '11px system-ui, sans-serif', grid: { stroke: colour('--line'), width: 1 }, ticks: { show: false } }

function drawFailovers(plot) {
  const { ctx, bbox } = plot
  const scale = uPlot.pxRatio
  ctx.save()
  ctx.strokeStyle = ctx.fillStyle = colour('--bad')()
  ctx.lineWidth = scale
  ctx.setLineDash([4 * scale, 3 * scale])
  for (const event of failovers) {
    const x = Math.round(plot.valToPos(Math.floor(event.until / 1000), 'x', true)) + 0.5
    ctx.stroke(new Path2D(`M${x} ${bbox.top}v${bbox.height}`))
    ctx.fill(new Path2D(`M${x} ${bbox.top}l${-4 * scale} ${-7 * scale}h${8 * scale}z`))
  }
  ctx.restore()
}

function caption(chart, plot, element) {
  const hovered = plot.cursor.idx ?? null
  const at = hovered ?? plot.data[0].length - 1
  const values = Object.values(chart.lines).map((label, line) => [
    label ? h('span', { class: `series s${line}` }, label) : null,
    h('strong', {}, chart.format(plot.data[line + 1][at]))
  ])
  show(element, h('span', { class: 'title' }, chart.title), hovered === null ? null : h('time', {}, clock(plot.data[0][at] * 1000)), values)
}

function create(chart) {
  const [heading, frame] = [h('figcaption'), h('div', { class: 'plot' })]
  $('charts').append(h('figure', { 'data-id': Object.keys(chart.lines)[0] }, heading, frame))
  const update = plot => caption(chart, plot, heading)
  const times = (_, seconds, _axis, _space, step) => seconds.map(second => clock(second * 1000).slice(0, step < 60 ? 8 : 5))
  const plot = new uPlot({
    width: frame.clientWidth,
    height: HEIGHT,
    padding: [10, 22, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false }, sync: { key: 'load' } },
    scales: {
      x: { range: (_, first, last) => [Math.min(first, last - 60), last] },
      y: { range: (_, _min, max) => [0, chart.limit ?? Math.max(max * 1.1, chart.floor ?? 4)] }
    },
    axes: [
      { ...axisStyle, size: 22, space: 75, values: times },
      { ...axisStyle, size: 54, space: 22, incrs: chart.steps, values: (_, ticks) => ticks.map(tick => (chart.tick ?? compact)(tick)) }
    ],
    series: [{}, ...Object.keys(chart.lines).map((_, line) => ({
      stroke: colour(line === 0 ? '--stroke' : '--stroke-2'), fill: line === 0 ? colour('--area') : undefined, width: 1.5, points: { show: false }
    }))],
    hooks: { draw: [drawFailovers], setCursor: [update], setData: [update] }
  }, [[], ...Object.keys(chart.lines).map(() => [])], frame)
  new ResizeObserver(() => { if (frame.clientWidth > 0) plot.setSize({ width: frame.clientWidth, height: HEIGHT }) }).observe(frame)
  matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => plot.redraw())
  return plot
}

export function draw(series, events) {
  if (plots.length === 0) plots.push(...CHARTS.map(create))
  const isInRange = second => second >= series.at[0] && second <= series.at.at(-1)
  failovers = events.filter(event => event.failover && isInRange(Math.floor(event.until / 1000)))
  CHARTS.forEach((chart, at) => plots[at].setData([series.at, ...Object.keys(chart.lines).map(name => series[name])]))
  show($('markers'), failovers.map(event => h('li', {}, h('time', {}, clock(event.until)), ' ', short(event.title))))
}
