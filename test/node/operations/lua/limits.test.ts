import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { promisify } from 'node:util'
import {
  compiledScriptsBytesMax,
  ScriptAbort,
  scriptBytesMax,
  scriptMessageBytesMax,
  scriptTableDepthMax,
  scriptWorkMax,
} from '#node/operations/lua/limits.js'
import { compileScript } from '#node/operations/lua/runtime.js'
import { scriptOf } from '#node/operations/lua/script.js'
import { flatten } from '#node/operations/wire/flat-reply.js'
import { status } from '#node/operations/wire/reply.js'
import { test } from '#tap'
import { run } from './run.ts'
import { runaways } from './runaways.ts'

test('a runaway script ends with an error that names the limit, and the next script works', async (t) => {
  for (const [limit, scripts] of Object.entries(runaways)) {
    for (const [name, source] of Object.entries(scripts)) {
      t.throws(() => run(source), new RegExp(`^ERR Script exceeded .*${limit}`), name)
      t.strictSame(run("return {pcall(string.rep, 'ab', 2)}"), [1, 'abab'])
    }
  }
})

test('the limits leave enough for long loops, values of 1 MiB and JSON documents', async (t) => {
  t.equal(run('local sum = 0 for i = 1, 200000 do sum = sum + i end return sum'), 20_000_100_000)
  const value = Buffer.alloc(2 ** 20, 'v')
  const swap = "if redis.call('GET', 'k') == ARGV[1] then return #redis.call('GETSET', 'k', ARGV[2]) end"
  t.equal(run(swap, { args: [value, Buffer.alloc(2 ** 20, 'w')], call: () => value }), value.length)
  const json = Buffer.from(JSON.stringify(Array.from({ length: 1000 }, (_, id) => ({ id, name: `user ${id}` }))))
  t.equal(run('return #cjson.encode(cjson.decode(ARGV[1]))', { args: [json] }), json.length)
})

test('work is the same for every run, includes that of commands, and can be shared by scripts', async (t) => {
  const workOf = (extra: number, used = 0): number => {
    const work = { used }
    const call = (): number => {
      work.used += extra
      return 1
    }
    run("for i = 1, 2000 do local t = {} end pcall(redis.call, 'GET')", { work, call })
    return work.used
  }
  workOf(0)
  const plain = workOf(0)
  t.equal(workOf(0), plain)
  t.equal(workOf(12_345), plain + 12_345)
  t.equal(workOf(0, scriptWorkMax - plain), scriptWorkMax)
  t.throws(() => workOf(0, scriptWorkMax - plain + 1), /scriptWorkMax/)
  t.throws(() => workOf(2 ** 32), /scriptWorkMax/)
})

test('a script cannot catch an abort of its command', async (t) => {
  const call = (): never => {
    throw new ScriptAbort('ERR stop')
  }
  t.throws(() => run("pcall(coroutine.wrap(function() redis.pcall('GET') end))", { call }), /^ERR stop$/)
})

test('deep recursion and huge ranges raise the errors of Lua', async (t) => {
  t.throws(() => run('local function f() f() end f()'), /stack overflow/)
  t.throws(() => run(`return ${'('.repeat(1000)}`), /too many syntax levels/)
  for (const range of ['1, 1e6', '0, 2^31 - 1', '-2^31, 2^31 - 1']) {
    t.throws(() => run(`unpack({}, ${range})`), /too many results to unpack/)
  }
})

test('a script above the size limit is refused, and its compilation counts as work', async (t) => {
  t.equal(run('local a = 0 '.concat('a = a + 1 '.repeat(6000), 'return a').padEnd(scriptBytesMax)), 6000)
  t.throws(() => run('return 1'.padEnd(scriptBytesMax + 1)), /65537 bytes .*scriptBytesMax/)
  t.throws(() => compileScript(scriptOf(Buffer.from(`return ${'a or '.repeat(13_000)}a`))), /scriptWorkMax/)
})

test('JSON that is nested too deeply raises an error', async (t) => {
  const convert = (depth: number) =>
    run(`return #cjson.encode(cjson.decode(('['):rep(${depth}) .. (']'):rep(${depth})))`)
  t.equal(convert(scriptTableDepthMax), 2 * scriptTableDepthMax)
  t.throws(() => convert(scriptTableDepthMax + 1), /too many nested/)
  t.throws(() => run('local t = {} t.t = t cjson.encode(t)'), /excessive nesting/)
  t.throws(() => run('cjson.decode_max_depth(1001)'), /between 1 and 1000/)
})

test('MessagePack that is nested too deeply, or announces more than it has, raises an error', async (t) => {
  const unpack = (bytes: string) => run('return #cmsgpack.unpack(ARGV[1])', { args: [Buffer.from(bytes, 'latin1')] })
  t.equal(unpack(`${'\x91'.repeat(scriptTableDepthMax)}\x01`), 1)
  t.throws(() => unpack(`${'\x91'.repeat(scriptTableDepthMax + 1)}\x01`), /too many nested/)
  for (const type of '\xdb\xdd\xdf') t.throws(() => unpack(`${type}\xff\xff\xff\xff\x01`), /Missing bytes/)
})

test('unpacking a part of a large value costs only the work for that part', async (t) => {
  const args = [Buffer.alloc(2 ** 20, 1)]
  const both = "struct.unpack('B', ARGV[1], at) + select(2, cmsgpack.unpack_one(ARGV[1], at))"
  t.equal(run(`local sum = 0 for at = 1, 2000 do sum = sum + ${both} end return sum`, { args }), 4000)
})

test('a reply and a pattern can be nested up to their limits', async (t) => {
  for (const wrapped of ['{t}', '{map = {k = t}}']) {
    const nested = (depth: number) => run(`local t = 1 for i = 1, ${depth} do t = ${wrapped} end return t`)
    t.ok(flatten(nested(scriptTableDepthMax), 2, { work: 0 }))
    t.throws(() => nested(scriptTableDepthMax + 1), /scriptTableDepthMax/)
  }
  t.equal(run("return (string.find(('a'):rep(4000), ('a?'):rep(4000)))"), 1)
})

test('long errors, statuses and log lines are truncated', async (t) => {
  const kept = 'x'.repeat(scriptMessageBytesMax)
  const lines: string[][] = []
  const log = (...line: string[]): void => void lines.push(line)
  t.strictSame(run("local s = ('x'):rep(5000) redis.log(redis.LOG_NOTICE, s) return {ok = s}", { log }), status(kept))
  t.strictSame(lines, [['notice', kept]])
  t.throws(() => run("error({err = ('x'):rep(5000)})"), new RegExp(`^${kept} script: `))
})

test('a script is compiled once, and again after many others have displaced it', async (t) => {
  const compiles = (id: number): boolean => {
    const work = { used: 0 }
    compileScript(scriptOf(Buffer.from(`return 'cached ${id}'`)), work)
    return work.used > 0
  }
  t.strictSame([compiles(0), compiles(0)], [true, false])
  const count = compiledScriptsBytesMax / 2 ** 15
  for (let id = 1; id <= count; id++) compiles(id)
  t.strictSame([compiles(count), compiles(0)], [false, true])
})

test('without WebAssembly, the runtime can be imported, and a script fails with advice', async (t) => {
  // Node.js strips types with WebAssembly, so this process does that for the other.
  const program = `${stripTypeScriptTypes(readFileSync(new URL('run.ts', import.meta.url), 'utf8'))}
    try { run('return 1') } catch (error) { console.log(error.message) }`
  const flags = ['--jitless', '--input-type=module', '--eval', program]
  const { stdout } = await promisify(execFile)(process.execPath, flags, { env: {} })
  t.match(stdout, /^ERR Scripts need WebAssembly.*--jitless/)
})
