import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { Ringhold } from '@ringhold/sdk'
import { ringOf, type Topology } from '@ringhold/sdk/internal/protocol'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { called, startFleet } from '../ringhold.ts'

test('commands work against a running fleet', async (t) => {
  const fleet = await startFleet(t, ['--nodes', '3'])
  const topology = (await (await fetch(`${fleet.node('node-1').url}/v1/topology`)).json()) as Topology
  const names = ['node-1', 'node-2', 'node-3']

  t.test('up lists the nodes once they agree on the ring', async (t) => {
    const ready = fleet.events.find(({ event }) => event === 'ready')
    t.match(ready, { fleet: 'ringhold', ring: topology.ring, nodes: names.map((name) => ({ name, phase: 'running' })) })
  })

  t.test("members lists each node's view", async (t) => {
    const document = await fleet.json<{ members: { sees: object }[] }>(['members'])
    t.match(document, {
      agree: true,
      ring: topology.ring,
      differences: [],
      members: names.map((name) => ({ name, status: 'alive' })),
    })
    for (const { sees } of document.members) t.same(sees, Object.fromEntries(names.map((name) => [name, 'alive'])))
    const { code, stdout, stderr } = await fleet.call(['members'])
    t.match({ code, stderr }, { code: 0, stderr: '' })
    t.match(stdout, /^NODE +STATUS +URL +MEMBERS SEEN +RING\nnode-1 +alive +http\S+ +3 alive +[0-9a-f]{16}\n/)
    t.match(stdout, 'All 3 responding nodes agree on the ring.')
  })

  t.test('a single seed is enough to discover the fleet', async (t) => {
    const words = ['members', '--json', '--seeds', fleet.node('node-3').url]
    const { stdout } = await called(words, { RINGHOLD_STATE_DIR: '' })
    t.match(JSON.parse(stdout), { agree: true, members: names.map((name) => ({ name })) })
  })

  t.test('ring shows the token distribution and passes its checks', async (t) => {
    const document = await fleet.json<{ shares: { node: string; tokens: number }[] }>(['ring'])
    t.match(document, { ring: topology.ring, tokens: 16_384, unowned: 0, faults: [], checkedNodes: names })
    t.same(new Map(document.shares.map(({ node, tokens }) => [node, tokens])), ringOf(topology).tokensOf())
    t.match((await fleet.call(['ring'])).stdout, /NODE +RING TOKENS +SHARE[\s\S]+All 16,384 ring tokens are assigned/)
  })

  t.test('top shows statistics per node and the hot keys', async (t) => {
    const { code, stdout } = await fleet.call(['top', '--every-ms', '100', '--times', '2'])
    t.equal(code, 0)
    t.equal(stdout.match(/^NODE +GETS\/S[\s\S]+?^node-1 [\s\S]+?^total +\d/gm)?.length, 2)
    await fleet.call(['get', 'in demand'])
    const line = await fleet.json<{ nodes: object[]; hotKeys: object[] }>(['top', '--every-ms', '100', '--times', '1'])
    t.match(line.hotKeys, [{ cache: 'default', key: 'in demand', perSecond: Number }])
    t.match((await fleet.call(['stats'])).stdout, /^HOT KEY +CACHE +OPS\/S OVER ~20s\nin demand +default /m)
    t.match(
      line.nodes,
      names.map((node) => ({ node, perSecond: { hits: 0, sets: Number } })),
    )
  })

  t.test('doctor finds no problems in a healthy fleet', async (t) => {
    // On a busy machine, doctor may correctly report that nodes are short of CPU, so retry until it does not.
    const polling = { everyMs: 250 }
    await until(
      async () => {
        const { code, stdout } = await fleet.call(['doctor'])
        return code === 0 && stdout.startsWith('No problems found: 3 nodes agree')
      },
      'doctor finds no problems',
      polling,
    )
    const { nodes, findings } = await fleet.json<{ nodes: string[]; findings: { code: string }[] }>(['doctor'], [0, 4])
    t.strictSame(nodes, names)
    t.strictSame(
      findings.filter(({ code }) => code !== 'too-slow'),
      [],
    )
  })

  t.test('owner computes the same owners as the nodes', async (t) => {
    const key = 'user:42'
    const said = await (await fetch(`${fleet.node('node-2').url}/v1/explain/default/${encodeURIComponent(key)}`)).json()
    const { hash, token, owners } = said as { hash: number; token: number; owners: { name: string; url: string }[] }
    const expected = owners.map(({ name, url }, rank) => ({
      name,
      url,
      status: 'alive',
      role: rank ? 'replica' : 'coordinator',
    }))
    t.match(await fleet.json(['owner', key]), { key, hash, token, owners: expected, ring: topology.ring })
    t.match(
      (await fleet.call(['owner', key])).stdout,
      new RegExp(`ring token ${token}\n\nOWNER +ROLE[\\s\\S]+${expected[0]?.url}`),
    )
  })

  t.test('owner and explain name the group of a key with a hash tag, if its cache groups', async (t) => {
    const explain = async (cache, key) =>
      (await fetch(`${fleet.node('node-2').url}/v1/explain/${cache}/${encodeURIComponent(key)}`)).json()
    const placeOf = ({ key, token, owners }) => [key, token, owners.map(({ name }) => name)]
    const [plain, group] = [await explain('default', '{ada}:hits'), await explain('db16', '{ringhold:group}ada')]
    t.strictSame([plain.group, group.group], [undefined, undefined])
    const owner = ['owner', '{ada}:hits', '--cache', 'db16']
    for (const answer of [await explain('db16', '{ada}:hits'), await fleet.json(owner)])
      t.strictSame([answer, answer.group].map(placeOf), [plain, group].map(placeOf))
    t.match((await fleet.call(owner)).stdout, /For Redis clients, in the group \{ringhold:group\}ada: hash/)
    t.equal((await fleet.json(['owner', '{ada}:hits'])).group, undefined)
    const long = await fleet.json(['owner', 'x'.repeat(600)])
    t.match(long.key, /^x{447}#[0-9a-f]{64}$/)
    t.strictSame(placeOf(long), placeOf(await explain('default', long.key)))
  })

  t.test('set, get and del preserve every byte of keys and values', async (t) => {
    const keys = ['plain', '.', '..', 'a/b%2F', 'tab\tnew\nline', '\u{1f511} key', '-dash']
    for (const key of keys) {
      const value = `value of ${key}`
      const set = await fleet.call(['set', '--json', '--', key, value])
      t.match(JSON.parse(set.stdout), { stored: true, created: true }, JSON.stringify(key))
      t.match(await fleet.call(['get', '--', key]), { code: 0, stdout: value, stderr: '' })
    }
    const bytes = Uint8Array.from({ length: 256 }, (_, at) => at)
    const { code } = await fleet.run(['set', 'bytes', '-', '--cache', 'images', '--content-type', 'image/png'], {
      input: bytes,
    })
    t.equal(code, 0)
    const expected = { base64: Buffer.from(bytes).toString('base64'), bytes: 256, contentType: 'image/png' }
    t.match(await fleet.json(['get', 'bytes', '--cache', 'images']), { found: true, ...expected })
    t.match(await fleet.call(['get', 'bytes']), { code: 3 }, 'each cache has its own keys')
    t.match(await fleet.json(['set', 'brief', 'x', '--ttl-ms', '60000']), { ttlMs: 60_000 })
    const { ttlMs } = await fleet.json<{ ttlMs: number }>(['get', 'brief'])
    t.ok(ttlMs > 0 && ttlMs <= 60_000)
    const held = await Promise.all(names.map((node) => fleet.json<object>(['get', 'brief', '--node', node], [0, 3])))
    t.match(
      held.map((document) => 'role' in document && document.role).sort(),
      ['coordinator', false, 'replica'].sort(),
    )
    for (const key of keys) t.match(await fleet.call(['del', '--', key]), { code: 0, stdout: '', stderr: /^deleted/ })
    t.match(await fleet.json(['del', 'brief']), { deleted: true })
  })

  t.test('incr increments a counter, and touch changes the TTL', async (t) => {
    t.match(await fleet.call(['incr', 'visits']), { code: 0, stdout: '1\n', stderr: '' })
    t.match(await fleet.json(['incr', 'visits', '41']), { value: 42, created: false })
    t.match(await fleet.call(['incr', '--', 'visits', '-2']), { code: 0, stdout: '40\n' })
    t.match(await fleet.json(['touch', 'visits', '--ttl-ms', '60000']), { touched: true })
    t.match(await fleet.json(['get', 'visits']), { text: '40', ttlMs: Number })
    t.match(await fleet.call(['touch', 'visits']), { code: 2, stderr: /--default-ttl/ })
    t.match(await fleet.call(['touch', 'visits', '--default-ttl', '--ttl', '1m']), { code: 2 })
    t.match(await fleet.json(['get', 'visits']), { ttlMs: Number })
    t.match(await fleet.json(['touch', 'visits', '--default-ttl']), { touched: true })
    t.match(await fleet.json(['get', 'visits']), { ttlMs: undefined })
    t.match(await fleet.call(['touch', 'absent', '--ttl', '1m']), { code: 3, stdout: '' })
    await fleet.call(['set', 'word', 'x'])
    t.match(await fleet.call(['incr', 'word']), { code: 1, stdout: '', stderr: /RINGHOLD_NOT_A_NUMBER/ })
  })

  t.test('keys --types prints the type of each key', async (t) => {
    await using client = await Ringhold.connect({ nodes: fleet.node('node-1').url, cache: 'typed', timeoutMs: 20_000 })
    const words = Array.from({ length: 20 }, (_, at) => `word:${at}`)
    await client.setMany(words.map((key) => [key, 'x']))
    await client.set('cart', { lamp: '1' }, { contentType: 'application/vnd.ringhold.hash' })
    await client.set('online', new Set(['ada']), { contentType: 'application/vnd.ringhold.set' })
    await client.set('scores', new Map([['ada', 1]]), { contentType: 'application/vnd.ringhold.zset' })
    const { stdout } = await fleet.call(['keys', '--cache', 'typed', '--types'])
    const expected = ['', 'hash    cart', 'set     online', 'zset    scores', ...words.map((key) => `string  ${key}`)]
    t.same(stdout.split('\n').sort(), expected.sort())
    t.same(await fleet.json(['keys', 'cart', '--cache', 'typed', '--types']), {
      key: 'cart',
      type: 'hash',
      contentType: 'application/vnd.ringhold.hash',
    })
    t.match(await fleet.call(['keys', '--types', '--biggest']), { code: 2 })
    await client.clear()
  })

  t.test('keys, count and clear apply to a whole cache or to a prefix', async (t) => {
    for (const key of ['a:1', 'a:2', 'b:1', 'line\nend']) await fleet.call(['set', '--cache', 'listed', key, 'x'])
    const { stdout } = await fleet.call(['keys', '--cache', 'listed'])
    t.same(stdout.split('\n').sort(), ['', '"line\\nend"', 'a:1', 'a:2', 'b:1'])
    const lines = (await fleet.call(['keys', '--cache', 'listed', '--prefix', 'b', '--json'])).stdout
    t.equal(lines, '{"key":"b:1"}\n')
    t.match(await fleet.call(['count', '--cache', 'listed', '--prefix', 'a:']), { stdout: '2\n' })
    t.match(await fleet.call(['clear', '--cache', 'listed', '--prefix', '']), {
      code: 2,
      stderr: /RINGHOLD_BAD_OPTION/,
    })
    t.match(await fleet.call(['clear', 'a:']), { code: 2 }, 'a prefix without --prefix is a usage error')
    t.match(await fleet.call(['clear', '--cache', 'listed', '--prefix', 'a:']), { code: 0, stderr: /^deleted/ })
    t.match(await fleet.json(['count', '--cache', 'listed']), { count: 2 })
    t.match(await fleet.call(['clear', '--cache', 'listed']), { code: 0 })
    t.match(await fleet.json(['count', '--cache', 'listed']), { count: 0 })
  })

  t.test('restore loads a dump in any supported encoding, and reports invalid lines', async (t) => {
    const bytes = Uint8Array.from({ length: 256 }, (_, at) => at)
    await fleet.call(['set', 'bytes', '-', '--cache', 'kept', '--content-type', 'image/png'], bytes)
    await fleet.call(['set', 'größe 🧊', '"é"', '--cache', 'kept', '--ttl-ms', '60000'])
    const { stdout, stderr } = await fleet.call(['dump', '--cache', 'kept'])
    t.equal(stderr, 'dumped 2 entries from cache "kept"\n')
    const [first = '', second = ''] = stdout.split('\n')
    const files = {
      asWritten: Buffer.from(stdout),
      windows: Buffer.from(`\ufeff${first}\r\n\r\n${second}`),
      utf16: Buffer.from(`\ufeff${first}\r\n${second}\r\n`, 'utf16le'),
      withWrongLines: Buffer.from(`${first}\nnothing\n{"key":"a"}\n${second}\n`),
    }
    for (const [name, input] of Object.entries(files)) {
      const ran = await fleet.call(['restore', '--cache', name.toLowerCase(), '--json'], input)
      const wrong = name === 'withWrongLines' ? [{ line: 2 }, { line: 3 }] : []
      t.match(JSON.parse(ran.stdout), { stored: 2, failed: wrong.length, wrong }, name)
      t.equal(ran.code, wrong.length > 0 ? 1 : 0)
      const { base64, contentType } = await fleet.json<Record<string, string>>([
        'get',
        'bytes',
        '--cache',
        name.toLowerCase(),
      ])
      t.same({ base64, contentType }, { base64: Buffer.from(bytes).toString('base64'), contentType: 'image/png' })
      t.match(await fleet.json(['get', 'größe 🧊', '--cache', name.toLowerCase()]), { text: '"é"', ttlMs: Number })
    }
  })

  t.test('invalidate deletes tagged keys, including after dump and restore', async (t) => {
    await fleet.call(['set', 'page', 'x', '--cache', 'tagged', '--tag', 'product:1', '--tag', 'home, sweet'])
    await fleet.call(['set', 'other', 'x', '--cache', 'tagged', '--tag', 'product:2'])
    const { stdout: input } = await fleet.call(['dump', '--cache', 'tagged'])
    t.match(await fleet.run(['restore', '--cache', 'again'], { input: Buffer.from(input) }), { code: 0 })
    t.match(await fleet.json(['get', 'page', '--cache', 'again']), { tags: ['product:1', 'home, sweet'] })
    t.match(await fleet.call(['invalidate', 'home, sweet', 'unused', '--cache', 'again']), {
      stderr: /^warning: "home, sweet" is one tag.*\ndeleted/,
    })
    const left = ['again', 'tagged'].map((cache) => fleet.call(['keys', '--cache', cache]))
    t.match(await Promise.all(left), [{ stdout: 'other\n' }, { stdout: /page\n/ }])
  })

  t.test('a missing key gives exit code 3', async (t) => {
    t.match(await fleet.call(['get', 'absent']), {
      code: 3,
      stdout: '',
      stderr: /^ringhold: RINGHOLD_KEY_NOT_FOUND: [^\n]+\n$/,
    })
    t.same(await fleet.json(['get', 'absent'], [3]), { cache: 'default', key: 'absent', found: false })
    t.match(await fleet.call(['del', 'absent']), { code: 3, stdout: '' })
    t.match(await fleet.json(['del', 'absent'], [3]), { deleted: false })
  })

  t.test('fill writes the same entries on every run, and stats counts them', async (t) => {
    const words = ['fill', '600', '--cache', 'filled', '--value-bytes', '10']
    t.match(await fleet.json(words), { cache: 'filled', entries: 600, stored: 600, failed: 0, failures: {} })
    t.match(await fleet.call(words), {
      code: 0,
      stdout: /^600 entries stored in cache "filled" in .*, 0 failed\n$/,
      stderr: '',
    })
    t.match(await fleet.call(['get', 'key:600', '--cache', 'filled']), { stdout: 'key:600 ke' })
    const stats = await fleet.json<{ nodes: { node: string; entries: number; ofMean: number }[] }>([
      'stats',
      '--cache',
      'filled',
    ])
    t.match(stats, {
      total: { entries: 600, replicas: 600, underReplicatedTokens: Number },
      nodes: names.map((node) => ({ node, status: 'alive' })),
    })
    const ring = ringOf(topology)
    for (const { node, entries, ofMean } of stats.nodes) {
      const owned = Array.from({ length: 600 }, (_, at) => ring.coordinator(ring.token(`key:${at + 1}`)))
      t.equal(entries, owned.filter((name) => name === node).length, `${node} has its keys`)
      t.equal(ofMean, entries / 200)
    }
    const { stdout } = await fleet.call(['stats', '--cache', 'filled'])
    t.match(
      stdout,
      /^NODE +STATUS +ENTRIES +VS MEAN +REPLICAS +BYTES +MOVING +LEFT +RATE\n(node-\d +alive +\d+ +[\d.]+ % +\d+ +[\d.]+ \w+ +0 +0 +0 B\/s\n){3}total +600 +600 /,
    )
  })

  t.test('commands never join the fleet as members', async (t) => {
    const seen = (await fleet.json<{ members: { sees: object }[] }>(['members'])).members.map(({ sees }) =>
      Object.keys(sees),
    )
    t.same(seen, Array(3).fill(names))
  })

  t.test('piped output has colours only if forced, and a closed pipe is not an error', async (t) => {
    const colour = String.fromCharCode(27)
    t.notOk((await fleet.run(['members'])).stdout.includes(colour))
    const forced = { FORCE_COLOR: '1', NO_COLOR: undefined }
    t.ok((await fleet.run(['members'], { env: forced })).stdout.includes(colour))
    const bin = fileURLToPath(new URL('../../../cli/bin/ringhold.js', import.meta.url))
    const env = { ...process.env, RINGHOLD_STATE_DIR: fleet.folder }
    const child = spawn(process.execPath, [bin, 'members'], { env, stdio: ['ignore', 'pipe', 'pipe'] })
    child.stdout.destroy()
    let stderr = ''
    child.stderr.on('data', (chunk) => {
      stderr += chunk
    })
    const [code] = await once(child, 'close')
    t.match({ code, stderr }, { code: 0, stderr: '' })
  })
})
