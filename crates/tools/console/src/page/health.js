// The verdict, which is that of `rubellite doctor`, and the trends that the console measures itself.

import { h, short } from './draw.js'

const SEVERITIES = { bad: 'Critical', warning: 'Warning', note: 'Notice' }

function details(one) {
  const remedy = ({ run, say }) => h('div', { class: run ? 'code' : 'faint' }, run ?? say)
  return h('details', {}, h('summary', {}, 'Details and remedy'),
    one.cases.map(({ node, fact, remedies }) => h('div', { class: 'case' }, node ? `${short(node)}: ` : null, short(fact), remedies.map(remedy))))
}

function item(one) {
  return h('li', { class: one.weight, 'data-id': one.check },
    h('strong', {}, one.check ? SEVERITIES[one.weight] : 'Trend'), ' ',
    one.nodes.some(node => !one.text.includes(node)) ? [short(one.nodes.join(', ')), ': '] : null,
    short(one.text), ' ', h('span', { class: 'faint' }, one.help), one.cases ? details(one) : null)
}

/** The verdict with at most `limit` findings and as many trends; only those about `place`, if it is given. */
export function health({ verdict, findings, trends }, limit, place) {
  const list = all => {
    const own = all.filter(one => !place || one.nodes.includes(place))
    return [
      own.length > 0 ? h('ul', { class: 'findings' }, own.slice(0, limit).map(item)) : null,
      own.length > limit ? h('p', { class: 'faint' }, `and ${own.length - limit} more`) : null
    ]
  }
  return [
    place ? null : h('p', { class: 'faint' }, verdict?.text ?? 'Checking…'),
    verdict?.unchecked.length > 0
      ? h('details', { class: 'faint' }, h('summary', {}, 'Some checks could not run'), verdict.unchecked.map(line => h('div', { class: 'case' }, line)))
      : null,
    list(findings),
    list(trends)
  ]
}
