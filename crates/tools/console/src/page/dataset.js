// The dataset that Keys, Live and Prompt work on, and its choice in the header.

import { known, refresh } from './api.js'
import { $, h, show } from './draw.js'

/** The ID that the user has chosen. Without one, the page follows the server that the console was started with. */
let chosen = ''

/** The dataset, or one without an ID while the user has to choose. */
export const dataset = () => known.state?.datasets.find(one => chosen ? one.id === chosen : one.default) ?? { id: chosen, primaries: [], nodes: [] }

/** The nodes that can be selected: those of the dataset, and those of none, such as Sentinels. */
export const selectable = state => state.nodes.filter(({ place }) => dataset().nodes.includes(place) || !state.datasets.some(one => one.nodes.includes(place)))

/** The database that Keys and Prompt work on. */
export const selected = { database: '0' }

export function choose(id) {
  chosen = known.state?.datasets.find(one => one.default)?.id === id ? '' : id
}

export function draw({ datasets }) {
  const { id, name } = dataset()
  const hasChoice = datasets.length > (name ? 1 : 0)
  $('dataset').hidden = !hasChoice
  $('dataset-label').hidden = !hasChoice && !name
  show($('dataset-name'), hasChoice ? null : name)
  show($('dataset'), name ? null : h('option', { value: id }, 'Choose…'), datasets.map(one => h('option', { value: one.id }, one.name)))
  if ($('dataset').value !== id) $('dataset').value = id
}

export function begin() {
  selected.database = String(known.about?.database ?? 0)
  $('dataset').addEventListener('change', () => { choose($('dataset').value); refresh() })
}
