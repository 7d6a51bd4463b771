// The list of events in the Topology view.

import { $, h, short, show, status } from './draw.js'
import { clock, duration } from './format.js'

/** Each node's view of a failed primary, from its last reply to the promotion. */
function witnesses(one) {
  if (one.witnesses.length === 0) return null
  const length = Math.max(one.until - one.at, 1)
  const after = time => `${((time - one.at) / 1000).toFixed(1)} s`
  const part = time => (Math.min(Math.max(time - one.at, 0), length) / length * 100).toFixed(2)
  const row = who => {
    const failed = who.failed ?? one.until
    const suspected = Math.min(who.suspected ?? one.until, failed)
    const said = [who.suspected !== null && who.suspected < failed ? `suspected it after ${after(suspected)}` : null,
      who.failed !== null ? `marked it as failed after ${after(failed)}` : null].filter(Boolean).join(', ') || 'had not detected the failure'
    const band = (kind, from, to, y, height) => to > from ? h('rect', { class: kind, x: part(from), width: part(to) - part(from), y, height }) : null
    return h('li', { title: `${who.node} ${said}` }, h('b', {}, short(who.node)), h('span', { class: 'hidden' }, ` ${said}`),
      h('svg', { viewBox: '0 0 100 12', preserveAspectRatio: 'none', 'aria-hidden': 'true' },
        band('well', one.at, suspected, 5, 2), band('suspected', suspected, failed, 3, 6), band('failed', failed, one.until, 0, 12)))
  }
  const order = who => who.suspected ?? who.failed ?? Infinity
  const key = (kind, text) => h('span', {}, h('i', { class: kind }), text)
  return h('div', { class: 'witnesses' },
    h('p', { class: 'faint' }, 'Failure detection by node:'),
    h('p', { class: 'faint', 'aria-hidden': 'true' }, key('well', 'OK'), ' ', key('suspected', 'PFAIL / SDOWN'), ' ', key('failed', 'FAIL / ODOWN')),
    h('ul', {}, [...one.witnesses].sort((a, b) => order(a) - order(b)).slice(0, 12).map(row)),
    h('p', { class: 'scale', 'aria-hidden': 'true' }, h('span', {}, 'last reply'), h('span', {}, `promotion, ${after(one.until)}`)))
}

function event(one) {
  const words = { bad: 'Critical', warning: 'Warning', note: '', good: 'OK' }
  const took = one.until - one.at
  return h('li', { 'data-id': one.id },
    h('time', {}, clock(one.until)),
    h('div', {},
      h('p', { class: 'title' }, status(one.weight), ' ',
        words[one.weight] ? h('span', { class: 'hidden' }, `${words[one.weight]}: `) : null, short(one.title),
        took >= 1000 && one.steps.length === 0 ? h('span', { class: 'faint' }, `, for ${duration(took / 1000)}`) : null),
      h('p', { class: 'change' }, one.before ? [h('span', { class: 'faint' }, short(one.before)), ' → '] : null, short(one.after)),
      one.steps.length > 0 && one.witnesses.length === 0 ? h('ol', { class: 'steps' }, one.steps.map(step => h('li', {}, h('b', {}, `+${((step.at - one.at) / 1000).toFixed(1)} s`), ' ', short(step.text)))) : null,
      witnesses(one)))
}

export function draw(events) {
  // Screen readers announce the latest important event.
  show($('news'), short(events.find(one => one.weight !== 'note')?.title ?? ''))
  show($('timeline'), events.length > 0 ? events.map(event) : h('li', { class: 'faint' }, 'No events since the console started.'))
}
