// A console started with the first of three active-active sites.

const { run, screenshots } = require('./harness.cjs')

run(async ({ page, servers: [, , third], ports, sees, start }) => {
  await start()
  await sees('#summary', 's0 of 3 sites')
  await sees('#sites [data-id=s1]', 'to s2: up, lag')

  await third.call('CONFIG', 'SET', 'site-peers', `s0=127.0.0.1:${ports[0]}`)
  // Only the checks see a link between two other sites, and on a slow server they run as rarely as every ten minutes.
  await page.locator('#sites [data-id=s1]', { hasText: 'to s2: down' }).waitFor({ timeout: 720_000 })
  await sees('#summary', '1 site link down or behind')
  await page.click('#findings [data-id=site-peers-one-sided] summary')
  await sees('#findings [data-id=site-peers-one-sided] .case', 'Add s1 to site-peers')
  await screenshots(page, 'sites')
})
