#!/usr/bin/env node
import './require-node.js'

// An old Node.js would fail on the syntax or the imports of a static import before it runs the check.
await import('../dist/main.js')
