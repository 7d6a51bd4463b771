// The verdict, which is that of `rubellite doctor`, and the trends that the console measures itself.

import { h, short } from './draw.js'

const SEVERITIES = { bad: 'Critical', warning: 'Warning', note: 'Notice' }

function oneCase({ node, fact, remedies }) {
  const remedy = ({ run, say }) => h('div', { class: run ? 'code remedy' : 'faint' }, run ?? say)
  return h('div', { class: 'case' }, node ? `${short(node)}: ` : null, short(fact), remedies.map(remedy))
}

/** At most `limit` items; the rest opens on a click. */
function list(all, limit) {
  const items = some => some.length > 0 ? h('ul', { class: 'findings' }, some.map(item)) : null
  return [items(all.slice(0, limit)), all.length > limit ? h('details', {}, h('summary', {}, `${all.length - limit} more`), items(all.slice(limit))) : null]
}

/** One line; the reason, the cases and their remedies open on a click. */
function item(one) {
  const nodes = one.nodes.length > 2 ? `${one.nodes.length} nodes` : short(one.nodes.join(', '))
  return h('li', { class: one.weight, 'data-id': one.check }, h('details', {},
    h('summary', {}, h('strong', {}, one.check ? SEVERITIES[one.weight] : 'Trend'), ' ',
      one.nodes.some(node => !one.text.includes(node)) ? `${nodes}: ` : null, short(one.text)),
    h('div', { class: 'faint' }, one.help), one.cases?.map(oneCase)))
}

/** The verdict with at most `limit` findings and as many trends; only those about `place`, if it is given. */
export function health({ verdict, findings, trends }, limit, place) {
  const own = all => list(all.filter(one => !place || one.nodes.includes(place)), limit)
  return [
    place ? null : h('p', { class: 'faint' }, verdict?.text ?? 'Checking…'),
    verdict?.unchecked.length > 0
      ? h('details', { class: 'faint' }, h('summary', {}, 'Some checks could not run'), verdict.unchecked.map(line => h('div', { class: 'case' }, line)))
      : null,
    own(findings),
    own(trends)
  ]
}
