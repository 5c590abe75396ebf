import { fileURLToPath } from 'node:url'

/** The path of an access token file that admits every client, with which a node may listen beyond loopback. */
export const openTokensFile = fileURLToPath(new URL('open-tokens.txt', import.meta.url))
