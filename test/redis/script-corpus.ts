/** Scripts whose replies must be the same on a node and on Redis. Each gets one unused key and the arguments below. */

export const corpusArguments = ['41', '\0\xff\r\n', '']

const lines = (text: TemplateStringsArray): string[] => String.raw(text).trim().split(/\n\s*/)

const numbers = `0 -1 3.99 -3.99 0.1 1/3 60000/2 1e14 1e15 123456789012345 2^31 2^53 2^53+2 -2^62 1798310325123456
  1798310325123456.25 1798310325.123456 1e17 0.0001 0.00001234 5e-324`.split(/\s+/)

const expressions = lines`
  nil
  true, 2
  false
  {1, 'two', {3.5, {}}, true, false, nil, 7}
  {1, 2, name = 'ignored'}
  {type, coroutine.create(function() end), cjson.null}
  {KEYS, ARGV, #ARGV[2], ARGV[1] + 1, _VERSION}
  {ok = 'two\r\nlines'}
  {ok = 5, 1}
  {err = 'CUSTOM problem\n', ok = 'fine'}
  {err = 'word'}
  {1, {err = 'ERR inner'}, {ok = 'inner'}}
  {{double = 1.5}, {double = 1/0}, {big_number = '123456789012345678901234567890'}}
  {{map = {a = {1}}}, {set = {b = true}}, {map = {}}}
  {verbatim_string = {format = 'md', string = 'a\nb'}}
  redis.status_reply('DONE')
  redis.status_reply(1)
  {redis.error_reply('word'), redis.error_reply('MY problem'), redis.error_reply('-MY problem'), redis.error_reply()}
  {redis.sha1hex(''), redis.sha1hex(ARGV[2]), redis.sha1hex(12), redis.sha1hex({})}
  redis.sha1hex()
  {redis.LOG_DEBUG, redis.LOG_VERBOSE, redis.LOG_NOTICE, redis.LOG_WARNING, redis.replicate_commands()}
  redis.log(redis.LOG_DEBUG, 'a', 1)
  redis.log(1)
  redis.log('a', 'b')
  redis.log(9, 'b')
  redis.setresp(4)
  {redis.REPL_NONE, redis.REPL_AOF, redis.REPL_REPLICA, redis.REPL_SLAVE, redis.REPL_ALL, redis.set_repl(redis.REPL_ALL)}
  {select('#', redis.set_repl(redis.REPL_NONE)), redis.call('INCR', KEYS[1])}
  redis.set_repl()
  redis.set_repl(4)
  redis.set_repl(-1)
  {redis.call('MSETNX', KEYS[1], 1), redis.call('MSETNX', KEYS[1], 2), redis.call('GET', KEYS[1])}
  redis.call()
  redis.pcall('GET', {})
  redis.call('SET', KEYS[1], true)
  {redis.call('GET', KEYS[1]) == false, redis.call('SET', KEYS[1], ARGV[2]).ok, redis.call('GET', KEYS[1])}
  {redis.call('INCRBY', KEYS[1], '9007199254740993'), redis.call('TYPE', KEYS[1]), redis.call('TTL', KEYS[1])}
  {redis.call('HSET', KEYS[1], 'a', 1), redis.call('HGETALL', KEYS[1]), redis.call('HMGET', KEYS[1], 'b', 'a')}
  redis.call('INCRBY', KEYS[1], 1.5)
  redis.pcall('INCRBY', KEYS[1], 'x')
  {pcall(redis.call, 'INCRBY', KEYS[1], 'x')}
  {xpcall(function() redis.call('INCRBY', KEYS[1], 'x') end, type)}
  {pcall(error, {1}), pcall(error, 'text')}
  {string.format('%5d|%-5d|%05d|%+d|% d|%.3d|%#x|%X|%#o|%u|%%|%i', 1, 2, -3, 4, 5, 6, 255, 2^40 - 1, 8, 9, '10')}
  {string.format('%s %5.2f %q %c %e %g %.0d', 'a', 1.005, 'b\n"', 65, 1e10, 1e-10, 0)}
  string.format('%d')
  string.format('%d', 'x')
  string.format('%y', 1)
  {tonumber('ffffffffff', 16), tonumber(' 0x1F ', 16), tonumber('zz', 36), tonumber('0x10'), tonumber(' 1e2 ')}
  {tonumber('2', 2) == nil, tonumber('') == nil, tonumber('1x') == nil, tonumber(false) == nil, tonumber('-007.50') * 2}
  tonumber('1', 99)
  {('a,b'):match('(.),(.)'), ('abc'):upper():reverse(), ('abc'):sub(-2), ('a b'):gsub('%w', '<%0>')}
  {('abc'):sub(2, 2^40), ('abc'):sub(-2^40, 1), ('abc'):byte(3, 2^53)}
  ('a'):find('[')
  {math.floor(-1.5), math.ceil(1798310325123.5), math.fmod(-7, 3), -7 % 3, math.max(1, '2'), tostring(math.huge)}
  math.random(0)
  {select('#', unpack({1, nil, 3}, 1, 3)), table.concat({1, 'a', 2.5}, '-'), table.maxn({[9] = 1})}
  unpack(nil)
  table.insert(nil, 1)
  pairs(nil)
  {loadstring('return ...')(3), select(2, loadstring('return +'))}
  {bit.band(255, 2^32 + 15, 7), bit.bor(1, 2^31), bit.bxor(-1, 5), bit.bnot(0), bit.tobit(2.5), bit.bswap(0x12345678)}
  {bit.lshift(1, 33), bit.rshift(-1, 0), bit.rshift(-1, 4), bit.arshift(-256, 4), bit.rol(-2, 1), bit.ror(1, 1)}
  {bit.tohex(-1), bit.tohex(0xabcdef, -4), bit.tohex(1, 20), bit.tohex(1, 0)}
  bit.band('x')
  cjson.encode({1, {}, {a = true, b = cjson.null, c = 1}, {[1] = 1, [4] = 4}, {[0] = 1}, {[1.5] = 1}})
  cjson.encode(ARGV[2] .. '"/\\\b\f\t\127')
  cjson.encode({[20] = 1})
  cjson.encode({[true] = 1})
  cjson.encode(type)
  cjson.encode(1/0)
  cjson.encode()
  {cjson.decode('null') == cjson.null, type(cjson.null), cjson.encode_max_depth(), cjson.encode_sparse_array()}
`

const binaryExpressions = lines`
  cmsgpack.pack(nil, true, false, type, cjson.null, ARGV, {}, {{}, {1, {2}}}, {a = {b = 1}})
  cmsgpack.pack({[2] = 1}, {[0] = 1}, {[1.5] = 1}, {[true] = 1}, {[{}] = 1}, {1, nil, 3}, {[2^32] = 1}, {['1'] = 1})
  cmsgpack.pack()
  {cmsgpack.unpack(cmsgpack.pack(true, false, ARGV, {1, {2}}))}
  cjson.encode(cmsgpack.unpack('\130\161a\1\161a\146\192\2'))
  {select('#', cmsgpack.unpack('')), select('#', cmsgpack.unpack('\192\192')), cmsgpack.unpack(12)}
  {cmsgpack.unpack('\221\0\0\0\1\7\219\0\0\0\1a'), cmsgpack.unpack('\223\0\0\0\1\1\7')}
  tostring(cmsgpack.unpack('\207' .. ('\255'):rep(8)))
  {cmsgpack.unpack_one('\1\2')}
  {cmsgpack.unpack_one('\1\2', 1, 'ignored')}
  {cmsgpack.unpack_one('\1\2', 2)}
  {cmsgpack.unpack_limit('\1\2\3\4', 2, 1)}
  {cmsgpack.unpack_limit('\1\2', 0)}
  {cmsgpack.unpack_limit('\1\2', 0, 1)}
  cmsgpack.unpack_limit('\1')
  cmsgpack.unpack_one('\1', -1)
  cmsgpack.unpack_one('\1', 2)
  cmsgpack.unpack({})
  cmsgpack.unpack('\146\1')
  cmsgpack.unpack('\129\192\1')
  #{cmsgpack.unpack(('\1'):rep(7000))}
  cmsgpack.unpack(('\1'):rep(9000))
  struct.pack('c2c0sx c', 'abc', ARGV[2], ARGV[2], 12)
  struct.pack('i0>i16<I9\0z', 1, -2, 2^40)
  {struct.pack('!bi3bd!2bl', 1, 2, 3, 4, 5, 6), struct.size('!bi3bd!2bl'), struct.size('!4bc3xhT'), struct.size('')}
  {struct.unpack('!4bi4', ('\1'):rep(9), 2)}
  {struct.unpack('Bc0sxc2', '\2ab\0-cde')}
  {struct.unpack('c1c0i0', '1ab')}
  {struct.unpack('>I9<I16', ('\0'):rep(8) .. '\1\2' .. ('\0'):rep(15))}
  {struct.unpack('', 'a', 5)}
  struct.pack('i')
  struct.pack('c3', 'a')
  struct.pack('z')
  struct.pack('i33', 1)
  struct.pack('c99999999999', 'a')
  struct.pack('!3')
  struct.pack('!0')
  struct.size('s')
  struct.size('c0')
  struct.unpack('h', 'a')
  struct.unpack('b', 'a', 0)
  struct.unpack('b', 'a', -1)
  struct.unpack('b', 'a', 2^32 + 1)
  struct.unpack('s', 'a')
  struct.unpack('c0', 'a', 1)
  struct.unpack('sc0', 'x\0ab')
  struct.unpack('bc0', '\255ab')
  struct.unpack(('b'):rep(9000), ('b'):rep(9000))
`

/** The numbers at which MessagePack or `struct` changes to another size. */
const edges = [5, 7, 8, 15, 16, 31, 32, 63].flatMap((bits) => [
  `2^${bits} - 1`,
  `2^${bits}`,
  `-2^${bits}`,
  `-2^${bits} - 1`,
])

/** Returns a script that encodes and decodes a number in every binary format. */
const binaryFormsOf = (number: string): string => `local n = ${number}
  local forms = {cmsgpack.pack(n), string.format('%.17g', cmsgpack.unpack(cmsgpack.pack(n)))}
  for format in ('b B h >H i >i3 I5 >i7 l >L T f >f d >d'):gmatch('%S+') do
    local bytes = struct.pack(format, n)
    forms[#forms + 1] = {bytes, string.format('%.17g %d', struct.unpack(format, bytes))}
  end
  return forms`

/** Returns a script that encodes and decodes a string, an array and a map of one size. */
const containersOf = (size: number): string => `local array, map = {}, {}
  for i = 1, math.min(${size}, 300) do array[i] = i map[-i] = i end
  local packed = cmsgpack.pack(('a'):rep(${size}), array)
  local text, copy = cmsgpack.unpack(packed)
  return {redis.sha1hex(packed), #text, copy, cmsgpack.pack(map):byte(), cmsgpack.unpack(cmsgpack.pack(map))[-${size}]}`

const statements = lines`
  error('text')
  error('text', 0)
  error()
  error(42)
  error({err = 'MY problem'})
  error(redis.error_reply('word'))
  assert(false, 'two\nlines')
  local t = nil return t.field
  return 1 < 'a'
  return missing
  created = 1
  math.pi = 3
  rawset(_G, 'x', 1)
  setmetatable(_G, nil)
  return 1 +
  return 'unfinished
  local function f() return 1 + f() end f()
  local t = {} t[1] = t return cmsgpack.pack(t)
  local t = {} for i = 0, 255 do t[i + 1] = tostring(select(2, pcall(cmsgpack.unpack, string.char(i)))):sub(1, 5) end return t
  math.randomseed(12) return {math.random(1000), math.random(-5, 5), tostring(math.random())}
  local f = coroutine.wrap(function() coroutine.yield(redis.call('INCR', KEYS[1])) return 5 end) return {f(), f()}
  redis.setresp(3) return {true, false, redis.call('GET', KEYS[1]) == nil}
  redis.setresp(3) redis.call('HSET', KEYS[1], 'a', 1) return redis.call('HGETALL', KEYS[1])
`

const jsonTexts = lines`
  { "a" : [1, -2.5e3, true, false, null, [], {}] }
  "\u00e9\ud83d\ude00\u0000\n\/"
  [0x1f, +1, 007, 1., -0]
  -Infinity
  "\ud83d"
  "\x"
  "open
  [1,]
  [1 2]
  {1:2}
  {"a" 1}
  {"a":1
  1 1
  -
  .5
  tru
`

const shebangs = ['#!lua', '#!lua flags=', '#!lua flags=no-writes,allow-stale', '#!lua flags=x', '#!lua x', '#!other']

export const corpus: readonly string[] = [
  ...numbers.map(
    (number) => `local n = ${number} return {n, n .. '', cjson.encode(n), string.format('%d %.3f', n, n)}`,
  ),
  ...[...numbers, ...edges, '1.5', '1e300', '1/0', '-1/0'].map(binaryFormsOf),
  ...[15, 16, 31, 32, 255, 256, 65_535, 65_536].map(containersOf),
  ...[...expressions, ...binaryExpressions].map((expression) => `return ${expression}`),
  ...statements,
  ...[...jsonTexts, ''].map((text) => `return cjson.encode(cjson.decode([==[${text}]==]))`),
  ...shebangs.map((line) => `${line}\n\nerror('in line 3')`),
  '#!lua',
  '',
]

/** Scripts that pass a number to a command. Servers after Redis 7.0 send the same number with fewer digits. */
export const numberArguments: readonly string[] = [...numbers, '1e300', '1/0'].map(
  (number) => `return redis.call('ECHO', ${number})`,
)
