// The value viewer: an application's data, text that must stay text, and a value too large to show at once.

const assert = require('node:assert/strict')
const fs = require('node:fs')
const path = require('node:path')
const zlib = require('node:zlib')
const { Queue } = require('bullmq')
const { MARKUP, eventually, run, screenshots } = require('./harness.cjs')

/** What Django and PHP have stored. */
const seed = name => fs.readFileSync(path.join(__dirname, '../../../../../../fuzz/seeds/console_value', name))

run(async ({ page, servers: [redis], ports, click, sees, view, start, lookUp }) => {
  const job = { to: MARKUP, items: Array.from({ length: 300 }, (_, n) => ({ sku: `sku-${n}` })) }
  const queue = new Queue('mail', { connection: { host: '127.0.0.1', port: Number(ports[0]) } })
  await queue.add('welcome', job).finally(() => queue.close())
  await start()
  await view('Keys')
  const [panel, dialog] = [page.locator('#value'), page.locator('dialog')]
  const open = async (key, value) => { await redis.set(key, value); await lookUp(key); await page.locator('.viewer pre').waitFor() }
  const text = () => page.locator('.viewer pre').textContent()
  const download = async within => {
    const [file] = await Promise.all([page.waitForEvent('download'), click('Download', within)])
    return fs.readFileSync(await file.path())
  }

  // A job's data is longer than a cell, and no field name is broken across lines.
  await lookUp('bull:mail:1')
  for (const width of [390, 1000]) {
    await page.setViewportSize({ width, height: 844 })
    const heights = await page.locator('td.field .cell').evaluateAll(all => all.map(cell => cell.offsetHeight))
    assert.ok(heights.length > 4 && new Set(heights).size === 1, String(heights))
  }
  await screenshots(page, 'job')
  await page.locator('.cell', { hasText: 'sku-0' }).click()
  assert.equal(await text(), JSON.stringify(job, null, 2))
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write'])
  await click('Copy', dialog)
  await sees('dialog', 'Copied.')
  assert.equal(await page.evaluate(() => navigator.clipboard.readText()), await text())
  assert.equal(String(await download(dialog)), JSON.stringify(job))
  await screenshots(page, 'viewer')
  await click('Close', dialog)

  for (const [name, format, part] of [['django-zlib', 'pickle', 'decimal.Decimal("19.90")'], ['django-gzip-msgpack', 'MessagePack', '18446744073709551615'],
    ['django-zstd', 'zstd', '"paid": True'], ['django-lz4', 'LZ4', '"paid": True'], ['celery-json', 'Celery', '"retry": true'],
    ['rq-result', 'base64', '"total": 42'], ['php-session', 'PHP session', '"name": "Zoë"']]) {
    await open(name, seed(name))
    await sees('.viewer .tag', format)
    assert.ok((await text()).includes(part), await text())
    assert.deepEqual(await download(panel), seed(name))
  }
  await screenshots(page, 'php')
  await click('As stored')
  await sees('.viewer pre', 'user|O:4:"User"')

  // Elements are decoded too, also in a stream.
  await redis.xadd('events', '*', 'kind', 'order', 'body', seed('django-order'))
  await lookUp('events')
  await page.locator('.pair', { hasText: 'body' }).getByRole('button').click()
  await sees('dialog pre', '"paid": True')
  assert.deepEqual(await download(dialog), seed('django-order'))
  await click('Close', dialog)

  await open('damaged', seed('django-order').subarray(0, 40))
  assert.match(await text(), /^\\x80/)
  await open('java', Buffer.from('aced000574000141', 'hex'))
  await sees('.viewer', 'This looks like Java serialization')
  await click('Hex')
  await eventually(text, `00000000  ${'ac ed 00 05 74 00 01 41'.padEnd(47)}  ....t..A`)
  await screenshots(page, 'hex')
  await open('marked', '\ufeff{"a":"x\u200by\\n"}')
  assert.equal(await text(), '{\n  "a": "x\\u200by\\n"\n}')

  // A decoded value arrives in windows.
  const [response] = await Promise.all([page.waitForResponse(/api\/value/), open('zeros', zlib.gzipSync(Buffer.alloc(4 << 20)))])
  assert.ok((await response.body()).length < 1 << 20)
  const numbers = Array.from({ length: 60_000 }, (_, n) => n)
  await open('numbers', zlib.gzipSync(JSON.stringify(numbers)))
  await click('Copy')
  await sees('.viewer', 'Copied.')
  assert.equal(await page.evaluate(() => navigator.clipboard.readText()), JSON.stringify(numbers, null, 2))
  await open('bomb', zlib.gzipSync(Buffer.alloc(50 << 20, 'a ')))
  await sees('.viewer .warning', 'reached its limit of 8 MB')
  await open('deep', '['.repeat(1e6) + ']'.repeat(1e6))
  assert.ok((await text()).startsWith('[[[['), 'JSON that indenting would make 80 MB long is shown as stored')

  for (const [at, value] of ['می\u200cخواهم 👩\u200d💻', `a${'ж'.repeat(20000)}`, MARKUP, '00014', '\nC:\\new\r\nline\n'].entries()) {
    await open(`text${at}`, value)
    assert.equal(await text(), value)
  }
  await click('Edit value')
  await dialog.locator('textarea').fill(`${await dialog.locator('textarea').inputValue()}!`)
  await click('Save')
  await eventually(() => redis.get('text4'), '\nC:\\new\r\nline\n!')

  // A rate limiter's timestamps are no geohashes.
  await redis.zadd('limiter', 1700000000000000, 'a', 1700000000000001, 'b')
  await lookUp('limiter')
  await sees('#value td', '1700000000000001')

  const large = Buffer.alloc(100 << 20, 'жук ')
  await open('large', large)
  await sees('.viewer .warning', 'shown as stored, in parts')
  const first = (await text()).length
  await click('Show more')
  await eventually(async () => (await text()).length > first, true)
  assert.ok(String(large.subarray(0, 1 << 20)).startsWith(await text()))
  assert.ok(large.equals(await download(panel)))
})
