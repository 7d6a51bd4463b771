// Rebalance, reshard and fix: previews a plan, applies it, and shows its progress.

import { known, refresh, request } from './api.js'
import { $, h, nodeOptions, short, show } from './draw.js'
import { clock, count, duration, several } from './format.js'
import { bar, swatch } from './slots.js'

/** The form fields that each operation needs. */
const FIELDS = { rebalance: [], reshard: ['slots', 'from', 'to'], empty: ['from'], fix: [] }

function fields() {
  const wanted = FIELDS[$('wish-kind').value]
  for (const name of ['slots', 'from', 'to']) $(`wish-${name}-label`).hidden = !wanted.includes(name)
  if (known.state) draw(known.state)
}

const slots = number => several(number, 'slot')

function title(plan) {
  const remaining = `${count(plan.left)} of ${slots(plan.slots)} left`
  switch (plan.phase) {
    case 'planning': return 'Checking the cluster…'
    case 'ready': return plan.slots + plan.others === 0 ? 'Nothing to do' : `Plan: migrate ${slots(plan.left)}`
    case 'running': return `Migrated ${count(plan.slots - plan.left)} of ${slots(plan.slots)}`
    case 'done': return `Done: ${slots(plan.slots)} in ${duration((plan.ended - plan.began) / 1000)}`
    case 'stopped': return `Stopped: ${remaining}`
    default: return plan.has_plan ? `Failed: ${remaining}` : 'Planning failed'
  }
}

/** The remaining time at the current rate. */
function rest(plan, now) {
  const done = plan.slots - plan.left
  const time = now - plan.began
  return plan.phase === 'running' && done > 0 && plan.left > 0 && time > 3000 ? `, about ${duration(time / done * plan.left / 1000)} left` : ''
}

function buttons(plan) {
  const button = (act, text) => h('button', { type: 'button', 'data-act': act, 'data-id': act }, text)
  const isLeft = plan.has_plan && plan.left + plan.others > 0
  const may = known.about?.write
  switch (plan.phase) {
    case 'planning': return [button('stop', 'Cancel')]
    case 'running': return [button('stop', 'Stop')]
    case 'ready': return [isLeft && may ? button('apply', 'Apply') : null, button('stop', isLeft ? 'Cancel' : 'Dismiss')]
    case 'done': return [button('stop', 'Dismiss')]
    default: return [isLeft && may ? button('apply', 'Resume') : null, button('stop', 'Dismiss')]
  }
}

function panel(plan, now) {
  const isLeft = plan.left > 0 && !['planning', 'done'].includes(plan.phase)
  const kind = { failed: 'warning', stopped: 'warning', done: 'good' }[plan.phase] ?? ''
  return h('section', { class: `plan ${kind}`, 'aria-labelledby': 'plan-title', 'data-id': plan.line },
    // Screen readers announce each phase, not each slot.
    h('h3', { id: 'plan-title' }, h('span', { role: plan.phase === 'running' ? null : 'status' }, title(plan), rest(plan, now))),
    plan.phase === 'running' ? h('progress', { max: plan.slots || 1, value: plan.slots - plan.left, 'aria-labelledby': 'plan-title' }) : null,
    isLeft ? [h('p', { class: 'faint' }, 'Resulting slot layout:'), bar(plan.afterwards, [], 'Resulting slot layout', $('plan').clientWidth - 30)] : null,
    isLeft ? h('ul', { class: 'ways' }, plan.ways.map(way => h('li', { 'data-id': `${way.from} ${way.to}` },
      way.from ? [swatch(way.from), ' ', short(way.from)] : 'unassigned', ' → ', swatch(way.to), ' ', short(way.to), ' ', h('b', {}, slots(way.slots))))) : null,
    plan.others > 0 && plan.phase !== 'done' ? h('ul', { class: 'ways' }, plan.steps.map(step => h('li', { class: 'code' }, short(step))),
      plan.others > plan.steps.length ? h('li', {}, `and ${plan.others - plan.steps.length} more`) : null) : null,
    h('p', { class: 'choice' }, buttons(plan)),
    plan.phase === 'ready' && isLeft && !known.about?.write ? h('p', { class: 'faint' }, 'The console is read-only. Equivalent command: ', h('code', {}, plan.line)) : null,
    plan.phase === 'running' ? h('p', { class: 'faint' }, `Started at ${clock(plan.began)}. The operation continues if you close this page.`) : null,
    plan.said.length > 0 ? h('details', { open: plan.phase === 'failed' }, h('summary', {}, 'Cluster manager output'), h('pre', { tabindex: 0 }, plan.said.join('\n'))) : null)
}

export function draw(state) {
  $('wish').hidden = !state.cluster || ['planning', 'running'].includes(state.plan?.phase)
  const primaries = state.nodes.filter(node => node.role === 'primary' && node.state === 'up')
  nodeOptions($('wish-from'), primaries, $('wish-kind').value === 'empty' ? null : 'all others')
  nodeOptions($('wish-to'), primaries, null)
  show($('plan'), state.plan ? panel(state.plan, state.now) : null)
}

async function send(path, parameters) {
  show($('wish-trouble'), await request(path, parameters, '').then(() => '', error => error.message))
  refresh()
}

export function begin() {
  fields()
  $('wish-kind').addEventListener('change', fields)
  $('wish').addEventListener('submit', event => {
    event.preventDefault()
    const kind = $('wish-kind').value
    const chosen = FIELDS[kind].map(name => [name, $(`wish-${name}`).value])
    send('plan', { kind, ...Object.fromEntries(chosen) })
  })
  $('plan').addEventListener('click', event => {
    const act = event.target.closest('button')?.dataset.act
    if (act) send(act)
  })
}
