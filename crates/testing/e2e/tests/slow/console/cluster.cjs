// A cluster of three shards with --write. The servers are the three primaries, then the replica of the second.

const assert = require('node:assert/strict')
const Redis = require('ioredis')
const { MARKUP, eventually, run, screenshots } = require('./harness.cjs')

run(async ({ page, servers, ports, click, sees, view, start, type, lookUp }) => {
  const [first, second, third] = servers
  const cluster = new Redis.Cluster([{ host: '127.0.0.1', port: Number(ports[0]) }])
  await Promise.all(Array.from({ length: 300 }, (_, id) => cluster.set(`item:${id}`, id))).finally(() => cluster.disconnect())
  await first.client('SETNAME', MARKUP)
  await Promise.all(servers.map(server => server.config('SET', 'maxmemory', '999mb')))
  await start()
  await sees('#summary', '3 primaries, 3 replicas')

  await view('Keys')
  await click('Memory by prefix')
  await sees('#found', 'in 300 keys; scan complete')
  await click('Search')

  // Commands are counted once, and the console's own are left out.
  await view('Load')
  const [[slot]] = (await first.cluster('SLOTS')).filter(([, , [, port]]) => String(port) === ports[0])
  let key = 0
  while (Math.abs(await first.cluster('KEYSLOT', key) - slot - 2500) > 2500) key += 1
  const rows = () => page.locator('.heat tbody tr').evaluateAll(all => Object.fromEntries(all.map(row => [row.dataset.id, Number(row.cells[2].textContent)])))
  // The console polls the command statistics of a slow server as rarely as every ten minutes.
  await eventually(async () => {
    await first.multi().hget(key, 'n').hincrby(key, 'n', 1).exec()
    return (await rows()).HGET > 0
  }, true, 720_000)
  await eventually(async () => { const { HGET, HINCRBY } = await rows(); return HGET === HINCRBY }, true)
  assert.deepEqual(Object.keys(await rows()).filter(name => /REPLCONF|LATENCY|SLOWLOG|CLIENT LIST/.test(name)), [])
  await sees('.heat tr[data-id=HGET]', /≤ \d/)
  await sees('#clients', MARKUP)

  // A reshard and a reload keep the colours.
  await view('Topology')
  const colour = port => page.locator('.shard', { hasText: port }).locator('.swatch rect').getAttribute('class')
  const colours = () => Promise.all(ports.slice(0, 3).map(colour))
  const before = await colours()
  assert.equal(new Set(before).size, 3)
  await sees('.shard h3', '5,461 slots')
  await page.selectOption('#wish-kind', 'reshard')
  await page.fill('#wish-slots', '20')
  await page.selectOption('#wish-to', `127.0.0.1:${ports[0]}`)
  await click('Preview')
  await sees('#plan', 'Plan: migrate 20 slots')
  await screenshots(page, 'plan')
  await click('Apply')
  await sees('#plan', 'Done: 20 slots')
  await click('Dismiss')
  await page.reload()
  assert.deepEqual(await colours(), before)

  // FLUSHALL asks first, names the node in the header, and runs only there.
  await view('Prompt')
  await page.fill('#command', 'expire k')
  await sees('#hint', 'EXPIRE key seconds [NX | XX | GT | LT]')
  await type(`ECHO ${MARKUP}`)
  await sees('#log pre', MARKUP)
  await type('dbsize')
  await sees('#log article:last-child', 'one of 3 shards')
  await type('flushall')
  await sees('dialog', `It is sent to 127.0.0.1:${ports[0]}.`)
  await sees('dialog .reach', 'not sent to the other shards')
  await page.keyboard.press('Enter')
  await sees('#log', 'Cancelled.')
  assert.ok(await first.dbsize() > 0)
  await type('ft.dropindex i dd')
  await sees('dialog .reach', 'every shard of the cluster: 3 primaries with')
  await screenshots(page, 'confirm')
  await click('Cancel')
  await type('flushall')
  await click('Run', page.locator('dialog'))
  await sees('#log pre', 'OK')
  assert.deepEqual([await first.dbsize() > 0, await third.dbsize() > 0], [false, true])
  await page.fill('#command', 'set k')
  await screenshots(page, 'prompt')

  const item = await second.randomkey()
  await view('Keys')
  await lookUp(item)
  await eventually(() => servers[3].dbsize(), await second.dbsize())

  // A replica without its primary is not shown as healthy, and its shard keeps its colour after the failover.
  await view('Topology')
  await servers[3].config('SET', 'cluster-replica-no-failover', 'yes')
  await assert.rejects(second.shutdown('NOSAVE'))
  await page.locator(`.server[data-id$=":${ports[3]}"] .dot.warning`).waitFor()
  await sees('#summary', '1 node unreachable')
  await screenshots(page, 'down')
  await servers[3].config('SET', 'cluster-replica-no-failover', 'no')
  await sees('#timeline', `Failover: ${ports[3]} replaced ${ports[1]}`)
  assert.equal(await colour(ports[3]), before[1])
  await screenshots(page, 'topology')

  // The open key follows the failover, and a deletion reaches every shard.
  await view('Keys')
  await click('Edit value')
  await page.fill('dialog textarea', 'edited')
  await eventually(async () => /cluster_state:ok/.test(await servers[3].cluster('INFO')), true)
  await click('Save')
  await sees('#value .facts', `:${ports[3]}`)
  assert.equal(await servers[3].get(item), 'edited')
  await eventually(async () => /cluster_state:ok/.test(await third.cluster('INFO')), true)
  await page.fill('#pattern', 'item:*')
  await click('Search')
  await click('Delete matching')
  await click('Delete', page.locator('dialog'))
  await click('Close', page.locator('dialog'))
  assert.deepEqual([await servers[3].keys('item:*'), await third.keys('item:*')], [[], []])

  // The charts mark the failover, and show the values under the cursor.
  await view('Load')
  await sees('#markers', `Failover: ${ports[3]} replaced ${ports[1]}`)
  for (const name of ['evicted', 'errors', 'lag']) {
    const chart = page.locator(`figure[data-id=${name}]`)
    const hasMarker = () => chart.locator('canvas').evaluate(canvas => {
      const { data } = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height)
      return data.some((red, at) => at % 4 === 0 && red > 150 && data[at + 1] < 50 && data[at + 3] === 255)
    })
    await eventually(hasMarker, true)
    const plot = chart.locator('.u-over')
    await plot.hover({ position: { x: (await plot.boundingBox()).width * 0.9, y: 20 } })
    assert.match(await chart.locator('figcaption').textContent(), /\d\d:\d\d:\d\d\D*\d/)
  }
  await screenshots(page, 'load')
})
