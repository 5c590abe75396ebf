import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { test } from '#tap'

const program = fileURLToPath(new URL('application.ts', import.meta.url))

for (const format of ['import', 'require']) {
  test(`the SDK, its adapters and the testing kit change nothing global (${format})`, async (t) => {
    const { stdout } = await promisify(execFile)(process.execPath, [program, format], { env: {} })
    const { uncalled, changed, planted } = JSON.parse(stdout)
    t.strictSame(uncalled, ['planted.method'], 'application.ts calls every public function and method')
    t.strictSame(changed, [], 'the global state is unchanged')
    t.strictSame(
      planted,
      [
        'Array.prototype.planted',
        'V8 flags',
        'globalThis.Symbol(planted)',
        'globalThis.performance',
        'process.env.PLANTED',
        'process.on.exit',
      ],
      'the comparison notices each kind of change',
    )
  })
}
