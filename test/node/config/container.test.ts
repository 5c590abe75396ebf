/** Tests the formula for a container's memory, and what a node does in a container of any size. */
import { readFileSync } from 'node:fs'
import { configOf, configWithin } from '#node/config/config.js'
import {
  autoMemoryBytes,
  checkContainer,
  containerLimit,
  shortfallBytes,
  withParentLimits,
} from '#node/config/container.js'
import { accountSizesFor, containerBytesFor, formula, totalOf } from '#node/memory/sizes.js'
import { NodeProcess } from '#support/node-process.ts'
import { test } from '#tap'

const mebibyte = 2 ** 20
const textOf = (path: string) => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')
const sizes = [16, 64, 256, 1_024, 4_096, 8_192].map((mebibytes) => mebibytes * mebibyte)

test('a limit of 0, or of at least the memory of the machine, counts as none', async (t) => {
  const limits = [0, 1_000, 2_000, 2 ** 63, 2 ** 64].map((reported) => containerLimit(reported, 2_000))
  t.strictSame(limits, [undefined, 1_000, undefined, undefined, undefined])
})

test('auto is the largest size that leaves the container room for its connections', async (t) => {
  for (const limit of [288, 352, 512, 1_000.5, 4_096, 10_240].map((mebibytes) => mebibytes * mebibyte)) {
    const { memoryBytesMax } = configWithin({ RINGHOLD_MEMORY: ' "Auto" ' }, limit)
    t.ok(containerBytesFor(memoryBytesMax) + formula.autoConnectionsBytes <= limit)
    t.ok(containerBytesFor(memoryBytesMax + mebibyte) + formula.autoConnectionsBytes > limit)
    t.equal(checkContainer(memoryBytesMax, limit), undefined)
  }
  t.equal(autoMemoryBytes(176 * mebibyte), 16 * mebibyte, 'it is never below the minimum')
  t.equal(configWithin({}, 4_096 * mebibyte).memoryBytesMax, 256 * mebibyte, 'it is not the default')
})

test('auto uses the limit of a parent cgroup if that is lower', async (t) => {
  const limitWith = (own: number | undefined, files: Record<string, string>) =>
    withParentLimits(own, (path) => files[path] ?? '')
  const v2 = {
    '/proc/self/cgroup': '0::/a/b/c\n',
    '/sys/fs/cgroup/a/b/memory.max': 'max\n',
    '/sys/fs/cgroup/a/memory.max': '500\n',
  }
  t.strictSame(
    [undefined, 400, 600].map((own) => limitWith(own, v2)),
    [500, 400, 500],
  )
  const v1 = {
    '/proc/self/cgroup': '5:cpu:/x\n4:memory:/a/b\n0::/\n',
    '/sys/fs/cgroup/memory/memory.limit_in_bytes': '9223372036854771712\n',
  }
  t.equal(limitWith(undefined, v1), undefined)
  t.equal(limitWith(600, { ...v1, '/sys/fs/cgroup/memory/a/memory.limit_in_bytes': '300\n' }), 300)
  t.equal(limitWith(undefined, {}), undefined, 'a system without cgroups')
})

test('a node starts with 160 MiB beyond its memory, and otherwise names values that would work', async (t) => {
  for (const memory of sizes) {
    t.doesNotThrow(() => checkContainer(memory, memory + 160 * mebibyte))
    t.throws(() => checkContainer(memory, memory + 159 * mebibyte), { code: 'RINGHOLD_BAD_CONFIG' })
  }
  const message = /is 352MiB, but the node needs 519MiB: raise the limit, or set RINGHOLD_MEMORY to auto or 83MiB/
  t.throws(() => checkContainer(256 * mebibyte, 352 * mebibyte), { message })
  t.throws(() => checkContainer(16 * mebibyte, 64 * mebibyte), { message: /raise the limit\. / }, 'no size would fit')
})

test('a container that is smaller than the default memory is told a size that fits', async (t) => {
  t.throws(() => configWithin({}, 224 * mebibyte), { message: /exceeds the 224MiB .* such as 16MiB/ })
  t.doesNotThrow(() => [{}].map(configOf), 'the public function ignores further arguments')
})

test('the accounts shrink by what the container lacks, and the node warns only if they cannot', async (t) => {
  for (const memory of sizes) {
    t.equal(shortfallBytes(memory, containerBytesFor(memory)), 0)
    for (let limit = memory + 160 * mebibyte; limit < containerBytesFor(memory); limit += memory / 64) {
      const shortfall = shortfallBytes(memory, limit)
      const saved = totalOf(accountSizesFor(memory)) - totalOf(accountSizesFor(memory, shortfall))
      // Each size is rounded to a byte.
      t.equal(checkContainer(memory, limit) === undefined, Math.abs(saved - shortfall) < 5)
    }
  }
  t.match(checkContainer(4_096 * mebibyte, 4_256 * mebibyte), /may kill this node .* needs 4935MiB/)
})

test('a node process reads the limit of its container', async (t) => {
  const check = async (memory: string, limitMiB: number) => {
    const preload = [`data:text/javascript,process.constrainedMemory = () => ${limitMiB * mebibyte}`]
    const node = new NodeProcess({ env: { RINGHOLD_MEMORY: memory }, args: ['--check'], preload })
    return `${await node.ended} ${node.stdout}${node.stderr}`
  }
  t.equal(await check('auto', 288), '0 ')
  t.match(await check('auto', 0), /^0 .*found no container memory limit, so the node uses the default of 256MiB/)
  t.match(await check('auto', 128), /^2 .*raise the limit/)
  t.match(await check('1GiB', 1_184), /^0 .*may kill this node/)
})

test('the manual has the formula and the examples that the node computes', async (t) => {
  const manual = textOf('docs/configuration.md')
  const { factor, fixedBytes, connectionBytes, tlsConnectionBytes } = formula
  const text = (bytes: number) => `${Math.ceil(bytes / mebibyte).toLocaleString('en')} MiB`
  const containers = (memory: number) => [100, 1_000].map((count) => text(containerBytesFor(memory, count))).join(' | ')
  const terms = [
    `${factor} × \`RINGHOLD_MEMORY\` + ${text(fixedBytes)} + ${connectionBytes / 1_024} KiB per client connection`,
    `(${tlsConnectionBytes / 1_024} KiB with TLS)`,
  ]
  const lines = [
    ...terms,
    `It leaves ${text(formula.autoConnectionsBytes)} for`,
    ...[64, 256, 4_096].map((memory) => `iB | ${containers(memory * mebibyte)} |`),
    ...[416, 512, 4_096].map((limit) => `| ${text(limit * mebibyte)} | ${text(autoMemoryBytes(limit * mebibyte))} |`),
  ]
  for (const line of lines) t.ok(manual.includes(line), line)
})

test('the deployment files derive the memory from their limits', async (t) => {
  for (const path of ['docker-compose.yml', 'deploy/swarm.yml', 'deploy/kubernetes/stateful-set.yaml'])
    t.match(textOf(path), /RINGHOLD_MEMORY(\s+value)?: auto\n/, path)
})
