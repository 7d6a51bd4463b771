// Switches between the views, polls the backend, and draws the header.

import { address, link } from './address.js'
import { known, request } from './api.js'
import * as dataset from './dataset.js'
import { $, h, learnNames, show, status } from './draw.js'
import { several } from './format.js'
import * as keys from './keys.js'
import * as live from './live.js'
import * as now from './now.js'
import * as prompt from './prompt.js'
import * as topology from './topology.js'

const VIEWS = { topology, now, keys, live, prompt }

let timer = 0

/** The view on the screen. */
let current = null

const view = () => Object.hasOwn(VIEWS, address().view) ? address().view : 'topology'

function turn() {
  const isNew = current !== view()
  current = view()
  for (const name of Object.keys(VIEWS)) $(`view-${name}`).hidden = name !== current
  for (const tab of document.querySelectorAll('nav a')) {
    tab.href = link({ view: tab.dataset.view })
    tab.ariaCurrent = tab.dataset.view === current ? 'page' : null
  }
  document.title = `${document.querySelector('nav a[aria-current]').textContent} · ${known.about?.target ?? ''} · Rubellite console`
  if (known.state) dataset.draw(known.state)
  VIEWS[current].enter?.(isNew)
  round()
}

function summary(state) {
  const having = test => state.nodes.filter(test).length
  const roles = [['primary', 'primary', 'primaries'], ['replica', 'replica'], ['sentinel', 'Sentinel'], ['proxy', 'proxy', 'proxies']]
    .map(([role, one, many]) => [having(node => node.role === role && node.state === 'up'), one, many])
    .filter(([number]) => number > 0).map(role => several(...role))
  if (state.sites.length > 0) roles.unshift(`${state.sites[0].name} of ${several(state.sites.length, 'site')}`)
  const cut = state.sites.flatMap(site => site.links).filter(link => !link.healthy).length
  const down = having(node => node.state === 'down')
  const unlinked = having(node => node.state === 'up' && node.link === false)
  const [kind, health] = down > 0 ? ['bad', `${several(down, 'node')} unreachable`]
    : state.slots.some(([, , owner]) => owner === null) ? ['bad', 'Slots unassigned']
      : unlinked > 0 ? ['warning', `${several(unlinked, 'replication link')} down`]
        : cut > 0 ? ['warning', `${several(cut, 'site link')} down or behind`]
          : state.full ? ['warning', `Only the first ${state.nodes.length} nodes are monitored`]
            : having(node => node.state === 'new') > 0 ? ['note', 'Connecting…'] : ['good', state.nodes.length === 1 ? 'Reachable' : 'All reachable']
  show($('summary'), status(kind), ' ', health, roles.length > 0 ? h('span', { class: 'faint' }, ` · ${roles.join(', ')}`) : null)
}

async function round() {
  try {
    known.state = await request('state').catch(error => { show($('summary'), status('bad'), ' State unknown'); throw error })
    learnNames(known.state.nodes.map(node => node.place))
    $('trouble').hidden = true
    summary(known.state)
    dataset.draw(known.state)
    keys.follow()
    live.follow()
    await VIEWS[view()].draw(known.state)
  } catch (error) {
    $('trouble').hidden = false
    show($('trouble'), error.message)
  }
  $('loading').hidden = true
  // A hidden tab polls less often.
  clearTimeout(timer)
  timer = setTimeout(round, document.hidden ? 5000 : 1000)
}

async function begin() {
  try {
    known.about = await request('about')
    show($('target'), known.about.target, ' ', h('span', { class: 'tag' }, known.about.write ? 'read-write' : 'read-only'))
  } catch (error) {
    $('trouble').hidden = false
    show($('trouble'), error.message)
  }
  for (const part of [dataset, ...Object.values(VIEWS)]) part.begin?.()
  $('leave').hidden = !known.about?.entrance
  $('leave').addEventListener('click', async () => {
    await request('leave', {}, '')
    location.assign(known.about.entrance)
  })
  // Its fragment would replace the address.
  $('skip').addEventListener('click', event => { event.preventDefault(); $('main').focus() })
  addEventListener('hashchange', turn)
  addEventListener('refresh', round)
  turn()
}

begin()
