// The view of a time series: its chart, its labels and rules as text, and pages of samples.

const assert = require('node:assert/strict')
const { MARKUP, run, screenshots } = require('./harness.cjs')

run(async ({ page, servers: [redis], click, sees, view, start }) => {
  const fill = redis.pipeline().call('TS.CREATE', 'load', 'LABELS', MARKUP, 'web').call('TS.CREATE', MARKUP).call('TS.CREATE', 'unused')
    .call('TS.CREATERULE', 'load', MARKUP, 'AGGREGATION', 'max', 60000).call('TS.ADD', 'tiny', 7, '1e-9')
  for (let n = 0; n < 2000; n += 1) fill.call('TS.ADD', 'load', 1700000000000 + n * 1000, Math.round(50 + 40 * Math.sin(n / 100)))
  await fill.exec()
  await start()
  await view('Keys')
  const open = name => click(name, page.locator('#list'))

  await open('load')
  await sees('#value figcaption', 'Average per')
  await page.locator('#value canvas').waitFor()
  assert.equal(await page.locator('#value td', { hasText: MARKUP }).count(), 2, 'the label and the destination')
  await screenshots(page, 'series')
  await click('Load more', page.locator('#value'))
  await sees('#value', '200 of 2,000')

  await open('tiny')
  await sees('#value figcaption', '1e-9')
  await open('unused')
  await sees('#value', 'Empty.')
  assert.equal(await page.locator('#value canvas').count(), 0)
})
