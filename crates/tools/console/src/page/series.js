// A time series in the value panel: its chart, labels and compaction rules. uPlot gets only numbers; names are text nodes.
/* global uPlot */

import { axisStyle, colour } from './charts.js'
import { bytes, facts, h, show, table, wide } from './draw.js'
import { compact, count, duration, entryTime } from './format.js'

const HEIGHT = 180

/** The panel shows one chart at a time. */
let dispose = () => {}

const span = millis => millis < 1000 ? `${millis} ms` : duration(millis / 1000)
const number = value => value === null || value === undefined ? '–' : String(Number(value.toPrecision(8)))

function chart({ times, values: texts, bucket }) {
  const values = texts.map(Number).map(value => Number.isFinite(value) ? value : null)
  // An application may use any numbers as timestamps.
  const areDates = [times[0], times.at(-1)].every(time => entryTime(String(time)) !== '–')
  const [heading, frame] = [h('figcaption'), h('div', { class: 'plot' })]
  const caption = ({ cursor }) => {
    const at = cursor.idx ?? times.length - 1
    show(heading, h('span', { class: 'title' }, bucket ? `Average per ${span(bucket)}` : 'Samples'),
      h('time', {}, areDates ? entryTime(String(times[at])) : count(times[at])), h('strong', {}, number(values[at])))
  }
  const plot = new uPlot({
    width: 300,
    height: HEIGHT,
    ms: 1,
    padding: [10, 22, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false } },
    scales: { x: { time: areDates } },
    axes: [
      { ...axisStyle, space: 90 },
      { ...axisStyle, size: 60, values: (_, ticks) => ticks.map(new Set(ticks.map(compact)).size === ticks.length ? compact : number) }
    ],
    series: [{}, { stroke: colour('--stroke'), width: 1.5 }],
    hooks: { setCursor: [caption], setData: [caption] }
  }, [times, values], frame)
  const observer = new ResizeObserver(() => { if (frame.clientWidth > 0) plot.setSize({ width: frame.clientWidth, height: HEIGHT }) })
  observer.observe(frame)
  dispose = () => { observer.disconnect(); plot.destroy() }
  return h('figure', { 'data-id': 'series' }, heading, frame)
}

function section(title, head, rows) {
  return rows.length === 0 ? null : [h('h3', {}, title), wide(title, table(head, rows, ''))]
}

/** What precedes the table of samples. */
export function overview(series) {
  dispose()
  dispose = () => {}
  const rules = series.rules.map(([key, bucket, aggregator]) => [bytes(key), bytes(aggregator), span(bucket)])
  return [
    series.times.length > 0 ? chart(series) : null,
    facts([['Retention', series.retention ? span(series.retention) : 'unlimited'], ...(series.source ? [['Compacted from', bytes(series.source)]] : [])]),
    section('Labels', [['Label', 'code'], ['Value', 'code']], series.labels.map(pair => pair.map(cell => bytes(cell)))),
    section('Compaction rules', [['Destination', 'code'], ['Aggregator', 'code'], ['Bucket', 'number']], rules),
    h('h3', {}, 'Samples, newest first')
  ]
}
