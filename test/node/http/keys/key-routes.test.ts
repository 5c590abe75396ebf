import { test } from '#tap'
import { areUnused } from '../../memory/small-accounts.ts'
import { restApp } from '../rest-app.ts'

const url = '/v1/caches/default/keys/k'
const code = (body: string): unknown => JSON.parse(body).code

test('a value comes back with its bytes, its content type and its version', async (t) => {
  const { app, ring } = restApp(t)
  const payload = Buffer.from([0, 255, 13, 10, 128])
  const put = await app.inject({ method: 'PUT', url, payload, headers: { 'content-type': 'image/x; a="b c"' } })
  t.equal(put.statusCode, 201)
  t.equal(put.body, '')
  t.match(put.headers, {
    etag: /^"\d+"$/,
    'ringhold-copies': '1',
    'cache-status': '"n1"',
    'ringhold-ring': ring.checksum,
  })
  const get = await app.inject({ url })
  t.equal(get.statusCode, 200)
  t.same(get.rawPayload, payload)
  t.match(get.headers, {
    etag: put.headers.etag,
    'content-type': 'image/x; a="b c"',
    'cache-status': '"n1"; hit',
    'cache-control': 'no-store',
    'ringhold-ring': ring.checksum,
    'ttl-ms': undefined,
  })
  const head = await app.inject({ method: 'HEAD', url })
  t.equal(head.statusCode, 200)
  t.equal(head.body, '')
  t.match(head.headers, { etag: put.headers.etag, 'content-type': 'image/x; a="b c"', 'content-length': '5' })
})

test('the content type is stored unchanged, and defaults to application/octet-stream', async (t) => {
  const { app } = restApp(t)
  for (const type of ['application/json', 'application/x-www-form-urlencoded', 'text/html; charset=latin1']) {
    await app.inject({ method: 'PUT', url, payload: 'no json {', headers: { 'content-type': type } })
    const get = await app.inject({ url })
    t.equal(get.headers['content-type'], type)
    t.equal(get.body, 'no json {')
  }
  await app.inject({ method: 'PUT', url, payload: Buffer.from('x') })
  t.equal((await app.inject({ url })).headers['content-type'], 'application/octet-stream')
})

test('an empty value can be stored and read', async (t) => {
  const { app } = restApp(t)
  for (const headers of [{}, { 'content-type': 'text/plain' }, { 'content-length': '0' }]) {
    const put = await app.inject({ method: 'PUT', url, headers })
    t.ok([201, 204].includes(put.statusCode))
    const get = await app.inject({ url })
    t.equal(get.statusCode, 200)
    t.equal(get.headers['content-length'], '0')
  }
})

test('reading or deleting a missing key returns 404 with RINGHOLD_KEY_NOT_FOUND', async (t) => {
  const { app } = restApp(t)
  for (const method of ['GET', 'DELETE'] as const) {
    const reply = await app.inject({ method, url })
    t.equal(reply.statusCode, 404)
    t.equal(code(reply.body), 'RINGHOLD_KEY_NOT_FOUND')
    t.match(reply.headers, { 'content-type': 'application/problem+json', 'cache-control': 'no-store' })
  }
  const head = await app.inject({ method: 'HEAD', url })
  t.equal(head.statusCode, 404)
})

test('a miss gives its reason in the problem details, and for HEAD in Cache-Status', async (t) => {
  const { app } = restApp(t)
  const never = await app.inject({ url })
  t.equal(never.headers['cache-status'], '"n1"; detail=miss')
  t.notOk('reason' in JSON.parse(never.body))
  await app.inject({ method: 'PUT', url, payload: 'a' })
  await app.inject({ method: 'DELETE', url })
  t.match(JSON.parse((await app.inject({ url })).body), { code: 'RINGHOLD_KEY_NOT_FOUND', reason: 'deleted' })
  t.equal((await app.inject({ method: 'HEAD', url })).headers['cache-status'], '"n1"; detail=deleted')
})

test('created is 201, replaced is 204, deleted is 204, and each write has a higher version', async (t) => {
  const { app } = restApp(t)
  const first = await app.inject({ method: 'PUT', url, payload: 'a' })
  const second = await app.inject({ method: 'PUT', url, payload: 'b' })
  t.strictSame([first.statusCode, second.statusCode], [201, 204])
  t.ok(Number(JSON.parse(String(second.headers.etag))) > Number(JSON.parse(String(first.headers.etag))))
  t.equal((await app.inject({ method: 'DELETE', url })).statusCode, 204)
  t.equal((await app.inject({ url })).statusCode, 404)
})

test('the TTL counts down on the monotonic clock, and the entry then expires', async (t) => {
  const rest = restApp(t)
  await rest.app.inject({ method: 'PUT', url, payload: 'a', headers: { 'ttl-ms': '1000' } })
  t.equal((await rest.app.inject({ url })).headers['ttl-ms'], '1000')
  rest.now = 999
  t.equal((await rest.app.inject({ url })).headers['ttl-ms'], '1')
  rest.now = 1000
  t.equal((await rest.app.inject({ url })).statusCode, 404)
})

test('a timestamp given as a TTL is rejected with an explanation', async (t) => {
  const { app } = restApp(t)
  const tenYearsMs = 315_576_000_000
  const put = (ttlMs: number) => app.inject({ method: 'PUT', url, payload: 'a', headers: { 'ttl-ms': String(ttlMs) } })
  t.equal((await put(tenYearsMs + 1)).statusCode, 201)
  for (const ttlMs of [Date.now(), Date.now() + 86_400_000]) {
    t.match(JSON.parse((await put(ttlMs)).body), {
      code: 'RINGHOLD_BAD_TTL',
      detail: /a duration in milliseconds, not a timestamp/,
    })
  }
})

test('an If-Match that fails because of a weak tag says so, for a read, a write and a batch', async (t) => {
  const { app } = restApp(t)
  const etag = String((await app.inject({ method: 'PUT', url, payload: 'a' })).headers.etag)
  for (const [ifMatch, isWeak] of [
    [`W/${etag}`, true],
    [`"1", W/${etag}`, true],
    ['W/"1"', true],
    ['"1", W/"2"', false],
    ['"1"', false],
  ] as const) {
    const headers = { 'if-match': ifMatch }
    const commands = [{ type: 'delete', key: 'k', ifMatch }]
    const batch = await app.inject({ method: 'POST', url: '/v1/caches/default/batch', payload: { commands } })
    const problems = [batch.json().outcomes[0]]
    for (const method of ['GET', 'PUT', 'DELETE'] as const)
      problems.push((await app.inject({ method, url, headers })).json())
    for (const problem of problems) {
      t.match(problem, { status: 412, code: 'RINGHOLD_CONDITION_FAILED' })
      t.equal(JSON.stringify(problem).includes('weak entity tag'), isWeak, ifMatch)
    }
  }
})

test('conditional reads follow RFC 9110 §13: strong If-Match, then weak If-None-Match', async (t) => {
  const { app } = restApp(t)
  const put = await app.inject({ method: 'PUT', url, payload: 'a' })
  const etag = String(put.headers.etag)
  const rows: [headers: Record<string, string>, status: number][] = [
    [{ 'if-none-match': etag }, 304],
    [{ 'if-none-match': `W/${etag}` }, 304],
    [{ 'if-none-match': '*' }, 304],
    [{ 'if-none-match': `"x", ${etag} ,"y"` }, 304],
    [{ 'if-none-match': `, ,${etag},` }, 304],
    [{ 'if-none-match': ',' }, 200],
    [{ 'if-none-match': '"1"' }, 200],
    [{ 'if-match': etag }, 200],
    [{ 'if-match': '*' }, 200],
    [{ 'if-match': `"1", ${etag}` }, 200],
    [{ 'if-match': `W/${etag}` }, 412],
    [{ 'if-match': '"1"' }, 412],
    [{ 'if-match': etag, 'if-none-match': etag }, 304],
    [{ 'if-match': '"1"', 'if-none-match': etag }, 412],
    [{ 'if-match': 'bare' }, 400],
    [{ 'if-none-match': '"open' }, 400],
    // Nodes support neither modification dates nor ranges, so RFC 9110 §13.1.3 to §13.1.5 require ignoring these.
    [{ 'if-modified-since': 'Fri, 01 Jan 2100 00:00:00 GMT' }, 200],
    [{ 'if-unmodified-since': 'Thu, 01 Jan 1970 00:00:00 GMT' }, 200],
    [{ 'if-range': etag, range: 'bytes=0-0' }, 200],
  ]
  for (const [headers, status] of rows) {
    const reply = await app.inject({ url, headers })
    t.equal(reply.statusCode, status, JSON.stringify(headers))
    t.equal((await app.inject({ method: 'HEAD', url, headers })).statusCode, status, 'HEAD has the same status as GET')
    if (status === 304) t.match(reply.headers, { etag, 'content-type': undefined, 'content-length': undefined })
    if (status === 412) t.equal(reply.headers.etag, etag, 'a 412 carries the current version')
    if (status === 400) t.equal(code(reply.body), 'RINGHOLD_BAD_CONDITION')
  }
  const absent = { url: '/v1/caches/default/keys/absent' }
  for (const headers of [{ 'if-match': '*' }, { 'if-none-match': '*' }, { 'if-none-match': etag }]) {
    t.equal((await app.inject({ ...absent, headers })).statusCode, 404, 'a missing key is 404 despite preconditions')
  }
})

test('the refusal of an unquoted entity tag says that its quotes are missing', async (t) => {
  const { app } = restApp(t)
  const missing = (tag: string) => `the entity tag ${tag} in the NAME header is missing its double quotes;`
  const malformed = 'the NAME header must be * or a list of quoted entity tags, but is'
  const rows = [
    ['452', missing('452')],
    ['W/452', missing('W/452')],
    ["'452'", missing("'452'")],
    ['"1", 452', missing('452')],
    ['"452', malformed],
    ['*, "1"', malformed],
  ] as const
  for (const [text, expected] of rows) {
    for (const name of ['if-match', 'if-none-match']) {
      for (const method of ['GET', 'PUT', 'DELETE'] as const) {
        const reply = await app.inject({ method, url, headers: { [name]: text } })
        const problem = { status: 400, code: 'RINGHOLD_BAD_CONDITION', detail: expected.replace('NAME', name) }
        t.match(JSON.parse(reply.body), problem, `${method} with ${name}: ${text}`)
      }
    }
  }
})

test('conditional writes follow RFC 9110 §13', async (t) => {
  type Row = [
    method: 'PUT' | 'DELETE' | 'PATCH' | 'POST',
    headers: Record<string, string>,
    present: number,
    absent: number,
    path?: string,
  ]
  const rows: Row[] = [
    // ETAG is a placeholder for the entry's current ETag.
    ['PUT', { 'if-match': 'ETAG' }, 204, 412],
    ['PUT', { 'if-match': '"1", ETAG' }, 204, 412],
    ['PUT', { 'if-match': 'W/ETAG' }, 412, 412],
    ['PUT', { 'if-match': '"1"' }, 412, 412],
    ['PUT', { 'if-match': '*' }, 204, 412],
    ['PUT', { 'if-none-match': '*' }, 412, 201],
    ['PUT', { 'if-none-match': 'ETAG' }, 412, 201],
    ['PUT', { 'if-none-match': 'W/ETAG' }, 412, 201],
    ['PUT', { 'if-none-match': '"1"' }, 204, 201],
    ['PUT', { 'if-match': 'ETAG', 'if-none-match': '*' }, 412, 412],
    ['PUT', { 'if-match': 'ETAG', 'if-none-match': 'ETAG' }, 412, 412],
    ['PUT', { 'if-match': 'ETAG', 'if-none-match': '"1"' }, 204, 412],
    ['PUT', { 'if-match': '*', 'if-none-match': 'ETAG' }, 400, 400],
    ['PUT', { 'if-match': 'nonsense' }, 400, 400],
    ['DELETE', { 'if-match': 'ETAG' }, 204, 404],
    ['DELETE', { 'if-match': '"1"' }, 412, 404],
    ['DELETE', { 'if-match': '*' }, 204, 404],
    ['DELETE', { 'if-match': 'W/ETAG' }, 412, 404],
    ['DELETE', { 'if-none-match': 'ETAG' }, 412, 404],
    ['DELETE', { 'if-none-match': '*' }, 412, 404],
    ['PATCH', { 'if-match': 'ETAG' }, 204, 404],
    ['PATCH', { 'if-match': '"1"' }, 412, 404],
    ['PATCH', { 'if-none-match': '*' }, 412, 404],
    ['POST', { 'if-match': 'ETAG' }, 200, 404, '/get-and-touch'],
    ['POST', { 'if-match': '"1"' }, 412, 404, '/get-and-touch'],
    ['POST', { 'if-match': 'ETAG' }, 200, 404, '/take'],
    ['POST', { 'if-match': '"1"' }, 412, 404, '/take'],
    ['POST', { 'if-match': 'ETAG' }, 200, 412, '/increment'],
    ['POST', { 'if-match': '"1"' }, 412, 412, '/increment'],
    ['POST', { 'if-none-match': '*' }, 412, 201, '/increment'],
    ['POST', { 'if-match': 'nonsense' }, 400, 400, '/increment'],
  ]
  for (const [method, template, present, absent, path = ''] of rows) {
    const { app } = restApp(t)
    const made = await app.inject({ method: 'PUT', url, payload: '7' })
    const etag = String(made.headers.etag)
    const headers = Object.fromEntries(
      Object.entries(template).map(([name, text]) => [name, text.replaceAll('ETAG', etag)]),
    )
    const isJson = method === 'PATCH' || path === '/get-and-touch'
    const sent = isJson
      ? { payload: '{"ttlMs":60000}', headers: { ...headers, 'content-type': 'application/json' } }
      : { headers, ...(path === '' && { payload: 'b' }) }
    const whenAbsent = await app.inject({ method, url: `${url}2${path}`, ...sent })
    t.equal(whenAbsent.statusCode, absent, `${method} ${JSON.stringify(template)} ${path} when absent`)
    const whenPresent = await app.inject({ method, url: url + path, ...sent })
    t.equal(whenPresent.statusCode, present, `${method} ${JSON.stringify(template)} ${path} when present`)
    if (present < 400) continue
    if (present === 412) t.equal(whenPresent.headers.etag, etag)
    t.equal((await app.inject({ url })).body, '7', 'nothing changed')
  }
})

test('exactly one of many concurrent writers creates a key', async (t) => {
  const { app } = restApp(t)
  const headers = { 'if-none-match': '*' }
  const replies = await Promise.all(
    Array.from({ length: 50 }, (_, at) => app.inject({ method: 'PUT', url, payload: String(at), headers })),
  )
  const winners = replies.filter(({ statusCode }) => statusCode === 201)
  t.equal(winners.length, 1)
  t.ok(replies.every((reply) => reply === winners[0] || reply.statusCode === 412))
  t.equal((await app.inject({ url })).body, String(replies.indexOf(winners[0] as (typeof replies)[0])))
})

test('a node that is joining or fenced replies 503 with Retry-After', async (t) => {
  const rest = restApp(t)
  for (const answers of ['joining', 'fenced'] as const) {
    rest.answers = answers
    const reply = await rest.app.inject({ url })
    t.equal(reply.statusCode, 503)
    t.equal(code(reply.body), 'RINGHOLD_NOT_READY')
    t.equal(reply.headers['retry-after'], '1')
  }
})

test('a directly routed request to the wrong node gets 421 with the owner and the ring', async (t) => {
  const { app, ring } = restApp(t, ['n1', 'n2'])
  const theirs = Array.from({ length: 100 }, (_, at) => `k${at}`).find(
    (key) => ring.coordinator(ring.token(key)) === 'n2',
  )
  const headers = { 'ringhold-route': 'direct' }
  for (const method of ['GET', 'PUT', 'DELETE'] as const) {
    const reply = await app.inject({ method, url: `/v1/caches/default/keys/${theirs}`, headers })
    t.equal(reply.statusCode, 421)
    t.match(JSON.parse(reply.body), { code: 'RINGHOLD_WRONG_OWNER', owner: 'n2', ring: ring.checksum, executed: 'no' })
    t.equal(reply.headers['ringhold-ring'], ring.checksum)
  }
})

test('a write can choose its ack level: ack=none gets 202, and an unknown level gets 400', async (t) => {
  const { app } = restApp(t)
  t.match(await app.inject({ method: 'PUT', url: `${url}?ack=one`, payload: 'a' }), { statusCode: 201 })
  const taken = await app.inject({ method: 'PUT', url: `${url}?ack=none`, payload: 'b' })
  t.match(taken, { statusCode: 202, body: '' })
  t.notOk('etag' in taken.headers, 'it has no version yet')
  t.equal((await app.inject({ url })).body, 'b')
  t.match(await app.inject({ method: 'PUT', url: `${url}?ack=all`, payload: 'c' }), { statusCode: 204 })
  for (const query of ['ack=two', 'ack=', 'ack=one&ack=none', 'ack']) {
    t.match(await app.inject({ method: 'PUT', url: `${url}?${query}`, payload: 'd' }), { statusCode: 400 }, query)
  }
  t.match(await app.inject({ method: 'DELETE', url: `${url}?ack=none` }), { statusCode: 202 })
  t.match(await app.inject({ url }), { statusCode: 404 })
})

test('a write with fewer copies than min-copies returns an error, but is stored', async (t) => {
  const { app } = restApp(t)
  const put = (minCopies: string, query = '') =>
    app.inject({ method: 'PUT', url: url + query, payload: minCopies, headers: { 'min-copies': minCopies } })
  t.equal((await put('1')).statusCode, 201)
  const short = await put('2')
  t.match(short, { statusCode: 503, headers: { etag: /^"\d+"$/, 'ringhold-copies': '1' } })
  t.match(JSON.parse(short.body), { code: 'RINGHOLD_TOO_FEW_COPIES', detail: /1 of the 2 copies/ })
  t.equal((await app.inject({ url })).body, '2')
  for (const [minCopies, query] of [
    ['0', ''],
    ['two', ''],
    ['1', '?ack=one'],
    ['1', '?ack=none'],
  ] as const) {
    t.match(await put(minCopies, query), { statusCode: 400 }, `${minCopies} ${query}`)
  }
})

test('the buffer of a request body is returned to the pool, even if the request is rejected', async (t) => {
  const { app, accounts } = restApp(t)
  const { pool } = accounts
  const payload = Buffer.alloc(100_000, 7)
  let most = 0
  const take = pool.take.bind(pool)
  pool.take = (bytes) => {
    const piece = take(bytes)
    most = Math.max(most, pool.borrowedBytes)
    return piece
  }
  for (const [query, statusCode] of [
    ['', 201],
    ['?ack=two', 400],
    ['?ack=one', 204],
  ] as const) {
    t.match(await app.inject({ method: 'PUT', url: url + query, payload }), { statusCode })
    t.ok(most >= 100_000, 'a buffer was borrowed')
    t.equal(pool.borrowedBytes, 0)
    most = 0
  }
  t.match(await app.inject({ method: 'DELETE', url, payload }), { statusCode: 204 })
  t.match(await app.inject({ method: 'PUT', url, payload: Buffer.alloc(1_048_577) }), { statusCode: 413 })
  t.ok(areUnused(accounts))
})
