// DOM helpers and the components that several views share.
//
// User data only ever becomes text nodes: no function here takes markup. Styles are classes and SVG attributes, because the
// Content-Security-Policy forbids style attributes.

import { size } from './format.js'

const SVG = 'http://www.w3.org/2000/svg'
const DRAWN = new Set(['svg', 'g', 'rect', 'path', 'line', 'text', 'title', 'circle'])

/** An element: `h('a', { href: '#x' }, 'text', other)`. What is null or false is left out. */
export function h(tag, attributes, ...children) {
  const element = DRAWN.has(tag) ? document.createElementNS(SVG, tag) : document.createElement(tag)
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (value !== null && value !== undefined && value !== false) element.setAttribute(name, value === true ? '' : value)
  }
  element.append(...children.flat(Infinity).filter(child => child !== null && child !== undefined && child !== false))
  return element
}

/** Makes `parent` hold `children`, and keeps what is the same already: focus, selection, what was opened. */
export function show(parent, ...children) {
  patchChildren(parent, children.flat(Infinity).filter(child => child !== null && child !== undefined && child !== false)
    .map(child => typeof child === 'object' ? child : document.createTextNode(child)))
}

function patchChildren(parent, children) {
  const old = [...parent.childNodes]
  children.forEach((child, at) => {
    if (at >= old.length) parent.append(child)
    else patch(old[at], child)
  })
  old.slice(children.length).forEach(child => child.remove())
}

function patch(old, fresh) {
  const isSame = old.nodeName === fresh.nodeName && old.nodeType === fresh.nodeType &&
    (old.nodeType !== 1 || old.getAttribute('data-id') === fresh.getAttribute('data-id'))
  if (!isSame) return old.replaceWith(fresh)
  if (old.nodeType !== 1) {
    if (old.data !== fresh.data) old.data = fresh.data
    return
  }
  // The user decides whether a <details> is open.
  for (const { name } of [...old.attributes]) if (!fresh.hasAttribute(name) && name !== 'open') old.removeAttribute(name)
  for (const { name, value } of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value)
  patchChildren(old, [...fresh.childNodes])
}

export const $ = id => document.getElementById(id)

export function button(text, action, kind = null, id = null) {
  const element = h('button', { type: 'button', class: kind, 'data-id': id }, text)
  element.addEventListener('click', action)
  return element
}

/** User data from the backend, tagged if it is binary or truncated. */
export function bytes(value) {
  if (value === null || value === undefined) return h('span', { class: 'faint' }, '(nil)')
  if (typeof value !== 'object') return String(value)
  return [
    value.text === '' ? h('span', { class: 'faint' }, '(empty)') : value.text,
    value.whole ? h('span', { class: 'tag' }, `… ${size(value.whole)}`) : null,
    value.escaped ? h('span', { class: 'tag', title: 'Non-printable bytes are shown as \\x00' }, 'binary') : null
  ]
}

/** Matches the host of a node address if all nodes share it; they are then named by port alone. */
let called = null

export function learnNames(places) {
  const hosts = new Set(places.map(place => place.slice(0, place.lastIndexOf(':') + 1)))
  const [host] = hosts
  const isOne = hosts.size === 1 && host !== '' && places.length > 1
  called = isOne ? new RegExp(`${host.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')}(?=(?:${places.map(place => place.slice(host.length)).join('|')})(?!\\d))`, 'g') : null
}

export const short = text => called ? text.replace(called, '') : text

/** A status icon, which differs in shape as well as in colour. */
export const status = kind => h('span', { class: `dot ${kind}`, 'aria-hidden': 'true' }, { bad: '✕', warning: '!', note: '·', good: '✓' }[kind])

/** `head` has `[heading, class]` for each column; `none` is shown instead of an empty table. */
export function table(head, rows, none) {
  if (rows.length === 0) return h('p', { class: 'faint' }, none)
  return h('table', {},
    h('thead', {}, h('tr', {}, head.map(([text, kind]) => h('th', { scope: 'col', class: kind?.replace('code', '') }, text)))),
    h('tbody', {}, rows.map(row => h('tr', {}, row.map((cell, at) => h('td', { class: head[at][1] }, cell))))))
}

/** A region that may scroll sideways, also by keyboard. */
export const wide = (label, ...content) => h('div', { class: 'wide-table', tabindex: 0, role: 'group', 'aria-label': label }, content)

/** Pairs of name and value. */
export function facts(pairs) {
  return h('dl', { class: 'facts' }, pairs.map(([name, value]) => h('div', {}, h('dt', {}, name), h('dd', {}, value ?? '–'))))
}

/** Fills a select with nodes, after an option `none` with an empty value if given. The selection is kept while its node is listed. */
export function nodeOptions(select, nodes, none) {
  const old = select.value
  show(select, none ? h('option', { value: '' }, none) : null, nodes.map(node => h('option', { value: node.place }, `${short(node.place)} (${node.role})`)))
  const wanted = nodes.some(node => node.place === old) ? old : select.options[0]?.value ?? ''
  if (select.value !== wanted) select.value = wanted
}
