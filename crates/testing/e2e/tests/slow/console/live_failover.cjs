// Live follows a planned failover in a cluster. The servers are a primary and its replica.

const assert = require('node:assert/strict')
const { eventually, run, screenshots } = require('./harness.cjs')

run(async ({ page, servers: [primary, replica], ports, click, sees, view, start }) => {
  let key = 0
  while (await primary.set(key, 1).catch(() => null) === null) key += 1
  await eventually(() => replica.dbsize(), 1)
  const [first, last] = (await primary.cluster('SLOTS')).find(([, , [, port]]) => String(port) === ports[0])
  await start()
  await sees('#summary', '3 primaries, 3 replicas')
  await sees(`.shard[data-id$=":${ports[0]}"] > small`, `${first}–${last}`)
  for (const port of (await primary.cluster('SLOTS')).map(([, , [, port]]) => port)) await page.locator(`.shard[data-id$=":${port}"] > small`).waitFor()

  await view('Live')
  await click('Start')
  await sees('#live-about', ports[0])
  await primary.strlen(key)
  await sees('#feed li', '"strlen"')
  await replica.cluster('FAILOVER')
  await sees('#live-about', new RegExp(`Watching .*${ports[1]}.*The primaries changed`))
  await eventually(() => replica.get(key).catch(String), '1')
  await sees('#feed li', new RegExp(`on ${ports[1]}"get" "${key}"`))
  await sees('#feed li', '"strlen"')
  await screenshots(page, 'live-failover')

  await view('Topology')
  await sees('#timeline', `Failover: ${ports[1]} replaced ${ports[0]}`)
  assert.doesNotMatch(await page.textContent('#timeline'), /detached/)
})
