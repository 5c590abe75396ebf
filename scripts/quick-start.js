/**
 * Follows the README on any system, after `npm ci`: it runs `npm start` and the marked examples, with the SDK packed and
 * installed in an empty folder. Then it crashes a node, and reads a key again. On Windows, run it in Git Bash.
 *
 *       node scripts/quick-start.js [PORT]      PORT is the first of 16 free ports to use instead of the README's
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'

const root = resolve(import.meta.dirname, '..')
const defaultPort = 7001
const port = Number(process.argv[2] ?? defaultPort)
const isWindows = process.platform === 'win32'
const application = mkdtempSync(join(tmpdir(), 'ringhold-start-'))
const env = { ...process.env, APPLICATION: application, RINGHOLD_STATE_DIR: join(application, 'state') }
const readme = readFileSync(join(root, 'README.md'), 'utf8')

const flags =
  port === defaultPort
    ? ''
    : ` -- --port ${port} --peer-port ${port + 5} --resp-port ${port + 10} --console-port ${port + 15}`
const fleet = spawn(`npm start${flags}`, {
  cwd: root,
  env,
  shell: true,
  detached: !isWindows,
  stdio: ['ignore', 'pipe', 2],
})
const ended = once(fleet, 'close')
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, stopFleet)
try {
  await untilReady()
  check(exampleIn('sh'), bash(exampleIn('sh')))
  bash('npm pack --loglevel=warn --workspace sdk --pack-destination "$APPLICATION"')
  writeFileSync(join(application, 'package.json'), '{}')
  writeFileSync(join(application, 'example.mjs'), exampleIn('js'))
  bash(`npm install --no-audit ./${readdirSync(application).find((file) => file.endsWith('.tgz'))}`, application)
  check(exampleIn('js'), bash('node example.mjs', application))
  bash('npx ringhold kill node-2')
  check('→ hello', bash('npx ringhold get greeting'))
} finally {
  stopFleet()
  await ended
  rmSync(application, { recursive: true, force: true, maxRetries: 10 })
}
console.log('The quick start works.')

function untilReady() {
  return new Promise((resolve, reject) => {
    let output = ''
    fleet.stdout.setEncoding('utf8').on('data', (text) => {
      process.stdout.write(text)
      output += text
      if (output.includes('Press Ctrl-C')) resolve(undefined)
    })
    ended.then(() => reject(new Error('npm start ended before the fleet was ready')), reject)
  })
}

function stopFleet() {
  if (fleet.exitCode !== null || fleet.signalCode !== null) return
  // Node.js cannot send Ctrl-C to another process on Windows.
  if (isWindows) spawnSync('taskkill', ['/pid', `${fleet.pid}`, '/t', '/f'])
  else process.kill(-fleet.pid, 'SIGINT')
}

function exampleIn(language) {
  const [, code] = new RegExp(`<!-- runs as printed -->\n\`\`\`${language}\n(.*?)\`\`\``, 's').exec(readme)
  return code.replace(/(?<=127\.0\.0\.1:)\d+/g, (printed) => String(Number(printed) - defaultPort + port))
}

/** Runs commands and returns their stdout. They go to stdin, which the quoting rules of Windows do not touch. */
function bash(input, cwd = root) {
  return execFileSync('bash', ['-e'], { input, cwd, env, encoding: 'utf8' })
}

/** Throws unless an output has the text after each `→` of its example. */
function check(example, output) {
  for (const [, expected] of example.matchAll(/→ (.+)/g))
    if (!output.includes(expected)) throw new Error(`expected "${expected}" in this output:\n${output}`)
}
