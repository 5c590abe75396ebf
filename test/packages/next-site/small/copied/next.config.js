import { join } from 'node:path'
import { withRinghold } from '@ringhold/sdk/next'
import { base } from './base.js'

const config = { ...base, output: 'standalone', outputFileTracingRoot: join(import.meta.dirname, '..') }

export default () => withRinghold(config)
