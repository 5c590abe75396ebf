/** The `@ringhold/cache-node/internal/redis-keys` entry point, with which the console finds a key's entry. It is unstable. */

export { databases } from './resp/commands/databases.ts'
export { groupKeyOf } from './resp/commands/group-keys.ts'
export { Key, redisKeyOf } from './resp/execution/key.ts'
