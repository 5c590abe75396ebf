/** A mutation test for the self-checks: abandoned.test.ts must catch each planted leak and each use after release. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { test } from 'tap'
import type { Plant } from '../../sim/replication/plant-hook.ts'

const leaks: Record<string, Plant> = {
  'an abandoned upload has no owner': {
    file: '/http/keys/body.js',
    find: 'whenClosed(this.#options.response, release);',
    replace: '',
  },
  'a closed holder keeps its buffers': { file: '/memory/accounts.js', find: ' pool.give(buffer);', replace: ' ;' },
  'a closed holder keeps its bytes': { file: '/memory/account.js', find: 'this.hold(0);', replace: '' },
  'a closed subscriber keeps its unread messages': {
    file: '/pubsub/outboxes.js',
    find: 'this.#all.heldBytes -= referenceBytes',
    replace: "if (this.#state !== 'closed') this.#all.heldBytes -= referenceBytes",
  },
  'a request to a peer keeps its buffer': {
    file: '/peers/connection.js',
    find: '() => pool.give(buffer)',
    replace: '() => {}',
  },
}

const usesAfterRelease: Record<string, Plant> = {
  'an upload is released before its write begins': {
    file: '/http/keys/write.js',
    find: 'command.isBorrowed = true;',
    replace: 'command.isBorrowed = true; sent();',
  },
  'a request body is parsed after its release': {
    file: '/http/keys/body.js',
    find: 'const { value, text } = jsonIn(body.bytes);',
    replace: 'body.release(); const { value, text } = jsonIn(body.bytes);',
  },
  'a large frame is released before it is executed': {
    file: '/session/session.js',
    find: 'this.#takeFrame(keys[taken++]);',
    replace: 'this.#reader.release(); this.#takeFrame(keys[taken++]);',
  },
  'a buffer of replies is returned before it is sent': {
    file: '/memory/accounts.js',
    find: 'const { bytes, buffer } = writer.handOver();',
    replace: 'const { bytes, buffer } = writer.handOver(); this.give(buffer);',
  },
  'the buffer of an HTTP read is returned before the value is copied': {
    file: '/http/keys/value-sink.js',
    find: 'this.#buffers.borrow(this.length)',
    replace: '((buffer) => (this.#buffers.give(buffer), buffer))(this.#buffers.borrow(this.length))',
  },
}

const pathOf = (relative: string): string => fileURLToPath(new URL(relative, import.meta.url))

async function runWith(plant: Plant): Promise<{ readonly code: unknown; readonly output: string }> {
  const folder = import.meta.resolve('#node/index.js')
  if (readFileSync(new URL(`.${plant.file}`, folder), 'utf8').split(plant.find).length !== 2)
    throw new Error(`${plant.file} must contain this text exactly once: ${plant.find}`)
  const imports = [pathOf('../../sim/replication/plant.js'), import.meta.resolve('#support/self-checks.js')]
  const child = spawn(process.execPath, [...imports.flatMap((url) => ['--import', url]), pathOf('abandoned.test.js')], {
    env: { PATH: process.env.PATH, SIM_PLANT: JSON.stringify(plant), TAP_BAIL: '1', TAP_TIMEOUT: '300' },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const [output, [code]] = await Promise.all([text(child.stdout), once(child, 'exit')])
  return { code, output }
}

for (const [name, plant] of Object.entries(leaks)) {
  test(`a leak is caught: ${name}`, { timeout: 400_000 }, async (t) => {
    t.match(await runWith(plant), { code: 1, output: /not ok \d+ - nothing is borrowed/ })
  })
}

for (const [name, plant] of Object.entries(usesAfterRelease)) {
  test(`a use after release is caught: ${name}`, { timeout: 400_000 }, async (t) => {
    t.match(await runWith(plant), {
      code: 1,
      output: /assertion failed|detached|RINGHOLD_INTERNAL|no response from|not ok .* own bytes/,
    })
  })
}
