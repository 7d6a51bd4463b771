// The Live view on a read-only console: commands and channels, with a filter, under a flood.

const assert = require('node:assert/strict')
const { MARKUP, eventually, run, screenshots } = require('./harness.cjs')

run(async ({ page, servers: [redis], click, sees, view, start }) => {
  await start()
  await view('Live')
  const lines = () => page.locator('#feed li > :last-child').allTextContents()
  const watch = async () => { await click('Start'); await sees('#live-about', 'Watching') }
  const listeners = async () => (await redis.client('LIST')).match(/flags=\w*[OP]/g)?.length ?? 0

  await page.fill('#live-filter', 'ORDER:ж')
  await watch()
  await redis.pipeline().set('other', 1).set('order:ж', MARKUP).get('order:ж').exec()
  await eventually(lines, ['"get" "order:ж"', `"set" "order:ж" "${MARKUP}"`])
  await click('Stop')
  await sees('#live-about', 'Stopped on request')
  await screenshots(page, 'live')
  await eventually(listeners, 0)

  await page.fill('#live-filter', 'App\\Models')
  await watch()
  await redis.pipeline().get('AppModels').get('App\\Models').exec()
  await eventually(lines, ['"get" "App\\\\Models"'])
  await click('Stop')
  await sees('#live-about', 'Stopped on request')

  await page.selectOption('#source', 'channels')
  await page.fill('#channel', 'news.*')
  await page.fill('#live-filter', '')
  await watch()
  await redis.pipeline().publish('sport', 'no').publish('news.eu', MARKUP).exec()
  await eventually(lines, [MARKUP])
  await sees('#feed li', 'news.eu')

  // 40 MB of messages end the view, which keeps only the newest.
  for (let batch = 0; batch < 40; batch += 1) {
    const flood = redis.pipeline()
    for (let n = 0; n < 1000; n += 1) flood.publish('news.eu', 'x'.repeat(1000))
    await flood.exec()
    await eventually(async () => /omem=[1-9]\d{6}/.test(await redis.client('LIST')), false)
  }
  await sees('#live-about', 'Stopped at its limit of 32 MB')
  assert.equal((await lines()).length, 500)
  await eventually(listeners, 0)
})
