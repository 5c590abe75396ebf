/** Runs BentoCache's own test suite. */
import { assert } from '@japa/assert'
import { configure, run } from '@japa/runner'

configure({ plugins: [assert()], files: ['bentocache-suite.js'], timeout: 120_000, forceExit: true })
await run()
