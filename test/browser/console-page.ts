/** Helpers for using the console's page in a test. */
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import type { AxeResults } from 'axe-core'
import type { Page } from 'playwright-core'
import type { Test } from '#tap'
import type { FleetUnderTest } from '../cli/ringhold.ts'

const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')

/** Runs in the page, and returns the words of column headings that span several lines. A hyphen ends a word. */
const brokenHeadings = `[...document.querySelectorAll('thead th')].flatMap((cell) => {
  const text = (cell.querySelector('button') ?? cell).firstChild
  return [...(text?.data ?? '').matchAll(/[^ -]+/g)].flatMap(({ 0: word, index }) => {
    const range = new Range()
    range.setStart(text, index)
    range.setEnd(text, index + word.length)
    return range.getClientRects().length > 1 ? word : []
  })
})`

export const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true })
export const input = (page: Page, name: string) => page.getByLabel(name, { exact: true })
export const ttlField = (page: Page) => page.getByLabel(/^TTL/)
export const headline = (page: Page, text: string | RegExp) => page.locator('#condition', { hasText: text }).waitFor()

/** Clicks a button, and waits for the text that shows its result. */
export async function press(page: Page, name: string, result: string | RegExp): Promise<void> {
  await button(page, name).click()
  await page.getByText(result).waitFor()
}

/** Answers a page's confirmations as `accepts` says, and records their texts. */
export function answerDialogs(page: Page): { accepts: boolean; readonly texts: string[] } {
  const dialogs = { accepts: true, texts: [] as string[] }
  page.on('dialog', (dialog) => {
    dialogs.texts.push(dialog.message())
    return dialogs.accepts ? dialog.accept() : dialog.dismiss()
  })
  return dialogs
}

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
  const size = page.viewportSize() as { width: number; height: number }
  // Columns are narrowest just above the two widths at which the layout changes.
  for (const width of [1009, 641, size.width].filter((each) => each <= size.width)) {
    await page.setViewportSize({ ...size, width })
    t.strictSame(await page.evaluate(brokenHeadings), [], `${view}: no heading breaks inside a word at ${width} px`)
  }
}
