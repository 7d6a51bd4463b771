// The tree of a JSON document: names and values as text, exact integers, and large values read as they are opened.

const assert = require('node:assert/strict')
const { MARKUP, run, screenshots } = require('./harness.cjs')

run(async ({ page, servers: [redis], click, sees, view, start }) => {
  const markup = JSON.stringify(MARKUP)
  await redis.call('JSON.SET', 'small', '$', `{"id":18446744073709551615,${markup}:[1.0,${markup},{"deep":null}],"none":{}}`)
  const rows = Array.from({ length: 20000 }, (_, n) => ({ n: `row-${n}` }))
  await redis.call('JSON.SET', 'large', '$', JSON.stringify({ title: 'log', 'a "b\\': rows, blob: 'x'.repeat(100000) }))
  await start()
  await view('Keys')
  const open = name => click(name, page.locator('#list'))
  const expand = text => page.locator('#value summary', { hasText: text }).first().click()

  await open('small')
  await sees('#value', 'id: 18446744073709551615')
  await sees('#value', '0: 1.0')
  assert.equal(await page.locator('#value .document img, #value .document script').count(), 0)
  assert.equal(await page.locator('#value .string').textContent(), markup)
  await expand('object, 1 member')
  await sees('#value', 'deep: null')
  await screenshots(page, 'document')

  await open('large')
  await sees('#value', 'title: "log"')
  await expand('blob')
  await sees('#value', 'too long to show')
  await expand('a "b\\')
  await click('Load more', page.locator('#value'))
  await expand('150: ')
  await sees('#value', 'row-150')
})
