import { withRinghold } from '@ringhold/sdk/next'
import { base } from './base.js'

export default withRinghold(base)
