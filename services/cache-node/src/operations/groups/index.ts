/** The `@ringhold/cache-node/internal/groups` entry point, with which the console reads a stored group. It is unstable. */
export { StoredGroup } from './stored-group.ts'
