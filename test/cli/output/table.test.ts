import { escapedText, trusted } from '#cli/output/escaping.js'
import { bytesText, countText, percentText, plural, secondsText } from '#cli/output/format.js'
import { tableOf } from '#cli/output/table.js'
import { test } from '#tap'

test('columns are as wide as their widest cell, numbers are right-aligned, and lines have no trailing spaces', async (t) => {
  const columns = [{ title: 'NODE' }, { title: 'ENTRIES', align: 'right' }, { title: 'NOTE' }] as const
  const rows = [
    ['node-1', '1,003', 'ok'],
    ['n', '-', ''],
  ]
  t.equal(tableOf(columns, rows), ['NODE    ENTRIES  NOTE', 'node-1    1,003  ok', 'n             -'].join('\n'))
})

test('colours do not count for the width, and missing cells are empty', async (t) => {
  const columns = [{ title: 'S' }, { title: 'T' }]
  t.equal(
    escapedText(tableOf(columns, [[trusted('\u001b[32malive\u001b[39m'), 'x'], ['dead']])),
    'S      T\n\u001b[32malive\u001b[39m  x\ndead',
  )
})

test('a cell with control characters stays on its line and in its column', async (t) => {
  const table = tableOf([{ title: 'S' }, { title: 'T' }], [['\n\u001b[0m', 'x']])
  t.equal(escapedText(table), 'S                T\n\\u000a\\u001b[0m  x')
})

test('numbers are formatted independently of the locale', async (t) => {
  const rows: [shown: string, expected: string][] = [
    [countText(1234567), '1,234,567'],
    [[0, 999, 1_000, -123, -123_456, 1_234.5].map(countText).join(' '), '0 999 1,000 -123 -123,456 1,234.5'],
    [bytesText(0), '0 B'],
    [bytesText(1023), '1023 B'],
    [bytesText(1024), '1.00 KiB'],
    [bytesText(123_456), '121 KiB'],
    [bytesText(1024 * 1024 - 1), '1.00 MiB'],
    [bytesText(12.5 * 1024 ** 3), '12.5 GiB'],
    [percentText(1.034), '103.4 %'],
    [secondsText(1234), '1.23 s'],
    [plural(1, 'node'), '1 node'],
    [plural(2, 'node'), '2 nodes'],
    [plural(0, 'entry', 'entries'), '0 entries'],
  ]
  for (const [shown, expected] of rows) t.equal(shown, expected)
})

test('a table can have more rows than a function call can take arguments', async (t) => {
  const rows = Array.from({ length: 150_000 }, () => ['k'])
  t.equal(tableOf([{ title: 'key' }], rows).split('\n').length, rows.length + 1)
})

test('wide characters take two terminal cells, and combining marks take none', async (t) => {
  for (const cell of ['東', 'Ａ', 'ｱｲ', '한', '한'.normalize('NFD'), 'e\u0301é', '😀', '👍🏽', '❤\ufe0f', '🇯🇵']) {
    const table = tableOf([{ title: 'KEY' }, { title: 'N', align: 'right' }], [[cell, cell]])
    t.equal(table, `KEY   N\n${cell}   ${cell}`)
  }
})
