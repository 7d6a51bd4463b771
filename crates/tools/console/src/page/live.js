// The Live view: the commands that servers receive, or the messages of channels. The backend filters and bounds the feed.

import { request } from './api.js'
import { dataset, selectable } from './dataset.js'
import { $, bytes, h, nodeOptions, short, show } from './draw.js'
import { clock, count, duration, entryTime } from './format.js'

const ROWS = 500
const POLL_MS = 500

let [isRunning, shouldStop, watched] = [false, false, '']

function row({ at, node, origin, text }, hasNodes) {
  return h('li', {}, h('time', { class: 'faint' }, entryTime(String(at)).slice(-12)),
    h('span', { class: 'faint code' }, bytes(origin), hasNodes ? ` on ${short(node)}` : null), h('span', { class: 'code' }, bytes(text)))
}

/** `notice` is given when the view continues an earlier one, whose lines it keeps. */
async function watch(notice = '') {
  const [source, channel, filter, node] = ['source', 'channel', 'live-filter', 'live-node'].map(id => $(id).value)
  const { id, nodes, seconds, silent } = await request('listen', { dataset: watched, source, channel, filter, node }, '')
  if (!notice) $('feed').replaceChildren()
  for (;;) {
    const { lines, received, matched, end, moved } = await request('feed', { id, dataset: watched, stop: shouldStop ? 'yes' : '' }, '')
    $('feed').prepend(...lines.reverse().map(line => row(line, nodes.length > 1)))
    while ($('feed').childElementCount > ROWS) $('feed').lastElementChild.remove()
    if (moved) return watch(` The primaries changed shortly before ${clock(Date.now())}. Lines from that moment may be missing.`)
    show($('live-about'), end ? `Stopped ${end}. ` : `Watching ${short(nodes.join(', '))} for at most ${duration(seconds)}. `,
      `${count(received)} received`, filter ? `, ${count(matched)} matched` : '', matched > ROWS ? `; the newest ${ROWS} are shown.` : '.',
      h('span', { class: 'warning' }, notice, silent ? ' Keyspace notifications are off: notify-keyspace-events is empty.' : null))
    if (end) return
    await new Promise(resolve => setTimeout(resolve, POLL_MS))
  }
}

async function toggle(event) {
  event.preventDefault()
  shouldStop = isRunning
  if (isRunning) return
  watched = dataset().id
  setRunning(true)
  await watch().catch(error => show($('live-about'), h('span', { class: 'warning' }, error.message)))
  setRunning(false)
}

function setRunning(value) {
  isRunning = value
  show($('live-toggle'), isRunning ? 'Stop' : 'Start')
  for (const field of $('listen').querySelectorAll('input, select')) field.disabled = isRunning
}

function describe() {
  const isMonitor = $('source').value === 'commands'
  $('channel-label').hidden = isMonitor
  show($('live-about'), isMonitor ? 'MONITOR slows a busy server, so the view stops by itself.' : 'Messages are shown from the start of the view, newest first.')
}

/** A view ends with the choice of another dataset. */
export function follow() {
  if (dataset().id !== watched) shouldStop = true
}

export function draw(state) {
  nodeOptions($('live-node'), selectable(state).filter(node => node.role !== 'proxy'), 'automatic')
}

export function begin() {
  $('listen').addEventListener('submit', toggle)
  $('source').addEventListener('change', describe)
  describe()
}
