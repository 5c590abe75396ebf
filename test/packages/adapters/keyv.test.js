/** Keyv's own test suite. */

import suite, { keyvIteratorTests } from '@keyv/test-suite'
import { Ringhold } from '@ringhold/sdk'
import { KeyvRinghold } from '@ringhold/sdk/keyv'
import Keyv from 'keyv'
import * as test from 'vitest'

const client = new Ringhold({ nodes: process.env.NODES, timeoutMs: 30_000 })
test.afterAll(() => client.close())
const store = () => new KeyvRinghold(client.cache('keyv'))
suite(test, Keyv, store)
keyvIteratorTests(test, Keyv, store)
