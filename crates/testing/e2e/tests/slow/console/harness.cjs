// Opens the console in Chromium for the scripts of this directory. Arguments: the console's URL, then the ports of the servers.
//
// With CONSOLE_PAGE=crates/tools/console/src/page (as an absolute path), the page's files come from there instead of from the binary, so that
// a change to the page needs no build.

const assert = require('node:assert/strict')
const fs = require('node:fs')
const path = require('node:path')
const axe = require('axe-core')
const Redis = require('ioredis')
const { chromium } = require('playwright-core')

const PATIENCE = 120_000
const [url, ...ports] = process.argv.slice(2)
const certificate = name => fs.readFileSync(path.join(process.env.CERTIFICATES, name))
const tls = process.env.CERTIFICATES && { ca: certificate('authority.crt'), cert: certificate('client.crt'), key: certificate('client.key'), checkServerIdentity() {} }
const WIDE = { width: 1440, height: 900 }

/** Markup that sets `window.injected` or breaks the Content-Security-Policy if the page ever parses it. */
const MARKUP = '<img/src=x/onerror=window.injected=1>'

/** Waits until `read` returns `expected`. */
async function eventually(read, expected, patience = PATIENCE) {
  const deadline = Date.now() + patience
  for (;;) {
    const actual = await read()
    try {
      return assert.deepEqual(actual, expected)
    } catch (error) {
      if (Date.now() > deadline) throw error
    }
    await new Promise(resolve => setTimeout(resolve, 100))
  }
}

/** Saves the page at both widths and in both themes, and checks that it never scrolls sideways, that no card overflows, and that axe-core finds nothing. */
async function screenshots(page, name) {
  for (const [label, viewport] of Object.entries({ narrow: { width: 390, height: 844 }, wide: WIDE })) {
    await page.setViewportSize(viewport)
    await eventually(() => page.evaluate(() => document.documentElement.scrollWidth), viewport.width)
    await eventually(() => page.locator('.shard').evaluateAll(cards => cards.filter(card => card.scrollWidth > card.clientWidth).length), 0)
    for (const colorScheme of ['dark', 'light']) {
      await page.emulateMedia({ colorScheme })
      // Each width and each theme once.
      if ((label === 'narrow') === (colorScheme === 'dark')) {
        if (!await page.evaluate(() => 'axe' in window)) await page.evaluate(axe.source)
        const { violations } = await page.evaluate(() => window.axe.run({ resultTypes: ['violations'], preload: false }))
        assert.deepEqual(violations.map(({ id, nodes }) => `${name}, ${label}: ${id} at ${nodes[0].html.slice(0, 200)}`), [])
      }
      const fullPage = await page.locator('dialog, #value.open:visible').count() === 0
      await page.screenshot({ path: path.join(process.env.SCREENSHOTS, `${name}-${label}-${colorScheme}.png`), fullPage })
    }
  }
}

/** Runs `scenario` with a page and a client for each server. A script error or a request to another origin fails the test. */
async function run(scenario) {
  const args = ['--disable-gpu', '--disable-quic', '--disable-background-networking', '--disable-component-update', '--disable-sync']
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args })
  const servers = ports.map(port => new Redis({ host: '127.0.0.1', port: Number(port), retryStrategy: null, tls }))
  const page = await browser.newPage({ viewport: WIDE, timezoneId: 'UTC', reducedMotion: 'reduce' })
  page.setDefaultTimeout(PATIENCE)
  const problems = []
  page.on('pageerror', error => problems.push(error.stack))
  // The API answers 400 to what it refuses, which the browser logs. So it does each request after `stopConsole`.
  let expected = /status of 400/
  page.on('console', message => { if (message.type() === 'error' && !expected.test(message.text())) problems.push(message.text()) })
  page.on('request', request => { if (new URL(request.url()).origin !== new URL(url).origin) problems.push(request.url()) })
  if (process.env.CONSOLE_PAGE) {
    const local = address => path.join(process.env.CONSOLE_PAGE, address.pathname.split('/').slice(2).join('/') || 'index.html')
    await page.route(address => fs.existsSync(local(address)), async route =>
      route.fulfill({ response: await route.fetch(), body: fs.readFileSync(local(new URL(route.request().url()))) }))
  }
  const click = (name, within = page) => within.getByRole('button', { name, exact: true }).click()
  const sees = (selector, text) => page.locator(selector, { hasText: text }).first().waitFor()
  try {
    await scenario({
      page, servers, ports, click, sees,
      view: name => page.getByRole('link', { name, exact: true }).click(),
      start: async () => { await page.goto(url); await sees('#summary', /reachable/i) },
      lookUp: async key => {
        await page.fill('#pattern', key)
        await click('Search')
        await page.locator('#value:has(.actions)').getByRole('heading', { name: key, exact: true }).waitFor()
      },
      stopConsole: () => { expected = /net::ERR_/; process.kill(Number(process.env.CONSOLE_PID)) },
      type: async line => { await page.fill('#command', line); await page.press('#command', 'Enter') }
    })
    assert.equal(await page.evaluate(() => window.injected), undefined)
    assert.deepEqual(problems, [])
    console.log('passed')
  } catch (error) {
    console.error(error, problems)
    await page.screenshot({ path: path.join(process.env.SCREENSHOTS, `failed-${path.basename(process.argv[1], '.cjs')}.png`) })
    process.exitCode = 1
  } finally {
    servers.forEach(server => server.disconnect())
    await browser.close()
  }
}

module.exports = { MARKUP, eventually, run, screenshots }
