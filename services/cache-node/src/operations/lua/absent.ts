/**
 * The parts of the Lua environment of Redis 7 and 8, and of Valkey, that scripts do not have here. A script that fails
 * after it has looked for one counts as refused, under a code such as `lua:os`.
 */
import { globalsIndex, types } from './c-api.ts'
import { define } from './library.ts'
import type { Stack } from './stack.ts'

const absentGlobals = [
  'os',
  'server',
  'getfenv',
  'setfenv',
  'newproxy',
  '__redis__err__handler',
  '__server__err__handler',
]
const absentMembers = {
  redis: ['SERVER_NAME', 'VALKEY_VERSION', 'VALKEY_VERSION_NUM', 'acl_check_cmd', 'breakpoint', 'debug'],
  cjson: ['new', 'decode_array_with_array_mt', '_NAME', '_VERSION'],
  cmsgpack: ['_NAME', '_VERSION', '_COPYRIGHT', '_DESCRIPTION'],
}

/** Returns the refusal code of an undefined global, or undefined if Redis does not have it either. */
export function refusalOfGlobal(name: string): string | undefined {
  return absentGlobals.includes(name) ? `lua:${name}` : undefined
}

/** Reports reads of the libraries' absent members. They are still nil, so that scripts can test for them. */
export function watchAbsentMembers(main: Stack, onAbsent: (refusal: string) => void): void {
  for (const [library, members] of Object.entries(absentMembers)) {
    main.pushField(globalsIndex, library)
    const table = main.top
    define(main, main.pushTable(), {
      __index: (stack) => {
        const member = stack.type(2) === types.string ? stack.text(2) : ''
        if (members.includes(member)) onAbsent(`lua:${library}.${member}`)
        return 0
      },
    })
    main.api.lua_setmetatable(main.thread, table)
    main.pop()
  }
}
