/**
 * The `@ringhold/cache-node/internal/redis-keys` entry point, with which `ringhold import` and `export` store and read
 * keys as the Redis port does. It is unstable.
 */
export { groupMemberBytes, memberTypes, StoredGroup } from './operations/groups/stored-group.ts'
export { checkSize, contentTypeOf, groupType } from './operations/types/values.ts'
export { formatDouble, parseDouble } from './operations/wire/double.ts'
export { databases } from './resp/commands/databases.ts'
export { listedGroupOf } from './resp/commands/group-keys.ts'
export { redisKeyOf } from './resp/execution/key.ts'
