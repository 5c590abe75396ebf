/** Records the SDK's public types (`npm run generate`). A test of `npm run lint` compares each build with the record. */
import { writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { recordFile, sdkTypesOf } from '../test/release/sdk-types.ts'

writeFileSync(recordFile, sdkTypesOf(resolve(import.meta.dirname, '..')))
