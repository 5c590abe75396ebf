/** The parts that the CLI needs to merge the replies of `GET /v1/key-sizes`. */
export { TokenSet } from '../replication/token-set.ts'
export { BiggestKeys, biggestKeysMax, type KeySize } from './biggest-keys.ts'
export { levelEndOf } from './levels.ts'
export type { KeySizesPage } from './page.ts'
export { addUsage, type KeyUsage, noUsage, PrefixTable, type PrefixUsage, prefixesMax } from './prefix-table.ts'
