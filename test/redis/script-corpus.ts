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
  ...expressions.map((expression) => `return ${expression}`),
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
