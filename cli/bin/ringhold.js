#!/usr/bin/env node
import '@ringhold/cache-node/internal/require-node'

// An old Node.js would fail on the syntax or the imports of a static import before it runs the check.
await import('../dist/ringhold.js')
