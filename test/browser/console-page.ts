/** Helpers for using the console's page in a test. */
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import type { AxeResults } from 'axe-core'
import type { Page } from 'playwright-core'
import type { Test } from 'tap'
import type { FleetUnderTest } from '../cli/ringhold.ts'

const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')

export function consoleOf(fleet: FleetUnderTest): string {
  return String(fleet.events.find(({ event }) => event === 'ready')?.console)
}

export async function openView(page: Page, view: string): Promise<void> {
  await page.evaluate(`location.hash = '${view}'`)
  await page.waitForSelector(`nav a[href="#${view}"][aria-current=page]`)
}

export async function checkView(t: Test, page: Page, view: string): Promise<void> {
  const { violations } = (await page.evaluate(`${axe}; axe.run()`)) as AxeResults
  const found = violations.map(({ id, impact, nodes }) => `${id} (${impact}): ${nodes.map(({ html }) => html)}`)
  t.strictSame(found, [], `${view}: axe finds nothing`)
  const excess = await page.evaluate('document.documentElement.scrollWidth - innerWidth')
  t.ok(Number(excess) <= 0, `${view}: nothing is wider than the window`)
}
