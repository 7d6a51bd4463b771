// The dataset that Keys, Live and Prompt work on, and its choice in the header.

import { address, go, opening } from './address.js'
import { known } from './api.js'
import { $, h, show } from './draw.js'

/** The dataset in the address, or else that of the server that the console was started with. It has no name while the user has to choose. */
export function dataset() {
  const id = address().dataset
  return known.state?.datasets.find(one => id ? one.id === id : one.default) ?? { id, primaries: [], nodes: [] }
}

/** The nodes that can be selected: those of the dataset, and those of none, such as Sentinels. */
export const selectable = state => state.nodes.filter(({ place }) => dataset().nodes.includes(place) || !state.datasets.some(one => one.nodes.includes(place)))

/** The change of the address that selects a dataset. */
export const choosing = id => ({ dataset: known.state.datasets.find(one => one.default)?.id === id ? '' : id, node: '' })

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
  $('dataset').addEventListener('change', () => go({ ...choosing($('dataset').value), ...opening(null) }))
}
