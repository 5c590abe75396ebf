/** Scripts that only a limit stops, by the name of that limit. `npm run bench:scripts` measures how long that takes. */

const forever = (body: string, setup = ''): string => `${setup} while true do ${body} end`
/** Defines `s` as a string of 2^doublings repetitions. */
export const long = (text: string, doublings: number): string =>
  `local s = '${text}' for i = 1, ${doublings} do s = s .. s end`
const list = (element: string, count = 5000): string => `local t = {} for i = 1, ${count} do t[i] = ${element} end`

export const runaways: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  scriptWorkMax: {
    loop: forever(''),
    arithmetic: forever('x = (x * 1.1 + 2) % 7 ^ 1.5', 'local x = 1'),
    'tail calls': 'local function f() return f() end f()',
    'loop around pcall': forever(`pcall(function() ${forever('')} end)`),
    'loop in an error handler': forever(`xpcall(error, function() ${forever('')} end)`),
    'loop in a coroutine': forever(`coroutine.resume(coroutine.create(function() ${forever('')} end))`),
    'loop in __tostring': `error(tostring(setmetatable({}, {__tostring = function() ${forever('')} end})))`,
    yields: forever('f()', `local f = coroutine.wrap(function() ${forever('coroutine.yield()')} end)`),
    'successful pcalls': forever('pcall(type, 1)'),
    errors: forever('pcall(error)'),
    'stack overflows': forever('pcall(f)', 'local function f() f() end'),
    'C stack overflows': forever(
      'pcall(f, t)',
      'local function f(t) return t.x end local t = setmetatable({}, {__index = f})',
    ),
    'errors deep in a pattern': forever(
      'pcall(string.find, s, p)',
      `${long('a', 10)} local p = ('a?'):rep(1000) .. '%'`,
    ),
    backtracking: "string.find(('a'):rep(40), ('a*'):rep(20) .. 'b')",
    'plain search': `${long('a', 18)} string.find(s .. s, s .. 'b', 1, true)`,
    gsub: forever("s:gsub('.', '%0')", long('a', 16)),
    'empty rep': "string.rep('', 2e9)",
    'huge rep': "string.rep('x', 2e9)",
    comparisons: forever('local less = s < u', `${long('a', 19)} local u = s .. 'b'`),
    concatenation: forever("local u = s .. 'b'", long('a', 18)),
    'colliding strings': `${long('a', 10)} local t = {} for i = 1e4, 1e5 do t[i] = s .. i .. 'z' end`,
    'table.concat': forever('table.concat(t)', list('i / 7')),
    'table.sort': forever('table.sort(t)', list('-i')),
    'table.insert': 'table.insert({}, -2e9, 1)',
    unpack: forever('unpack(t)', list('i')),
    next: forever('next(t)', 'local t = {1}'),
    garbage: forever('local t = {{}, {}}'),
    collections: forever('collectgarbage()', list('{}', 30000)),
    compilation: `${long('a or ', 15)} loadstring('return ' .. s .. 'a')`,
    'endless source': "load(function() return ' ' end)",
    'float formatting': forever("string.format('%.99f', 1e308)"),
    'integer formatting': forever("string.format('%d %x', 2^60, -1)"),
    'number parsing': forever("tonumber('1e-300') tonumber('zzzzzzzzzzzz', 36)"),
    'math.random': forever('math.random(10)'),
    bit: forever('bit.tohex(bit.bxor(1, 2, 3))'),
    'JSON numbers': forever('cjson.decode(cjson.encode(t))', list('i / 7e300', 100)),
    'JSON objects': forever('cjson.decode(cjson.encode(t))', list("{a = 1, b = 'c'}", 100)),
    'JSON escapes': forever('cjson.encode(s)', long('\\0', 14)),
    'JSON unicode': forever(`cjson.decode('"' .. s .. '"')`, long('\\\\u00e9', 10)),
    'JSON nesting': forever('pcall(cjson.decode, s)', long('[', 10)),
    'JSON of shared tables': 'local t = {} for i = 1, 60 do t = {t, t} end cjson.encode(t)',
    'JSON of a shared string': `${long('a', 16)} ${list('s')} cjson.encode(t)`,
    'reply of shared tables': "local t = {'a'} for i = 1, 60 do t = {t, t} end return t",
    'reply of errors': `${long('a\\n', 11)} ${list('{err = s}')} return t`,
    commands: forever("redis.call('INCRBY', 'k', 1)"),
    'invalid commands': forever('redis.pcall({})'),
    'many arguments': forever('redis.call(unpack(t))', list("'a'")),
    sha1hex: forever("redis.sha1hex('a')"),
    log: forever("redis.log(redis.LOG_WARNING, 'a')"),
  },
  scriptMemoryBytesMax: {
    'huge string': long('x', 40),
    'huge string in pcall': `pcall(function() ${long('x', 40)} end)`,
    'many strings': `${long('x', 16)} ${list("s .. ('y'):rep(i)")}`,
    'huge table': `${long('x', 19)} ${list('s .. i', 9)} for i = 10, 1e9 do t[i] = i end`,
    'huge reply': `${long('x', 20)} ${list('s', 8)} return t`,
    'huge command': `${long('x', 20)} ${list('s', 8)} redis.pcall('SET', unpack(t))`,
  },
  scriptStackBytesMax: {
    'deep pattern': "pcall(string.find, ('a'):rep(4097), ('a?'):rep(4097))",
    'nested callbacks': "local function f() string.gsub('a', '.', f) end pcall(f)",
  },
  scriptTableDepthMax: {
    'cyclic reply': 'local t = {} t[1] = t return t',
    'cyclic map': 'local t = {} t.map = t return t',
  },
}
