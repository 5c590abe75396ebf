/** Helpers for running tests in the system's Chromium. */
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core'
import { patienceMs } from '#support/until.ts'
import type { Test } from '#tap'

const executablePath = process.env.CHROMIUM ?? '/usr/bin/chromium'
/** With these, Chromium makes no connections of its own. */
const offlineFlags = [
  '--disable-gpu',
  '--disable-quic',
  '--no-first-run',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
]

export async function startBrowser(t: Test): Promise<Browser> {
  // Chromium's sandbox does not start under root, and CI runs as root.
  const browser = await chromium.launch({ executablePath, args: ['--no-sandbox', ...offlineFlags] })
  t.teardown(() => browser.close())
  return browser
}

interface PageOptions extends BrowserContextOptions {
  readonly use: (page: Page) => Promise<void>
  /** Whether requests are expected to fail. Chromium logs each of them as an error. */
  readonly allowsFailedRequests?: boolean
}

/** Opens a page, passes it to `use`, and asserts that it logged no errors or warnings. */
export async function withPage(
  t: Test,
  browser: Browser,
  { use, allowsFailedRequests, ...options }: PageOptions,
): Promise<void> {
  const context = await browser.newContext(options)
  try {
    context.setDefaultTimeout(Number(process.env.UNTIL_MS ?? patienceMs))
    const page = await context.newPage()
    const pageErrors: string[] = []
    page.on('console', (message) => {
      if (allowsFailedRequests && message.text().startsWith('Failed to load resource')) return
      if (['error', 'warning'].includes(message.type())) pageErrors.push(message.text())
    })
    page.on('pageerror', ({ message }) => pageErrors.push(message))
    await use(page)
    t.strictSame(pageErrors, [], 'the page logs no errors or warnings')
  } finally {
    await context.close()
  }
}
