import { test } from '@japa/runner'
import { Ringhold } from '@ringhold/sdk'
import { ringholdDriver } from '@ringhold/sdk/bentocache'
import { registerCacheDriverTestSuite } from 'bentocache/test_suite'

const client = new Ringhold({ nodes: process.env.NODES, timeoutMs: 30_000 })
const createDriver = (options) =>
  ringholdDriver({ cache: client.cache('bentocache') }).factory({ prefix: 'japa', ...options })

test.group('bentocache', (group) =>
  registerCacheDriverTestSuite({ test, group, createDriver, supportsMilliseconds: true }),
)
