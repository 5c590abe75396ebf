# Proposes updates of the dependencies. docs/internals/releasing.md says what to do with a proposal.
version: 2
updates:
  - package-ecosystem: npm
    directory: /
    schedule:
      interval: weekly
    # A range changes only if it excludes the new version, so that users can keep the versions that they have.
    versioning-strategy: increase-if-necessary
    commit-message:
      prefix: chore
      include: scope
    groups:
      compatible:
        update-types: [minor, patch]
    ignore:
      # This describes the API of the oldest supported Node.js.
      - dependency-name: '@types/node'
        update-types: ['version-update:semver-major']
      # These are parts of Fastify, and must stay in the major versions that it uses.
      - dependency-name: '@fastify/*-compiler'
        update-types: ['version-update:semver-major']
      # test/suite/strict-match.ts patches tap's own copy, so change this version together with tap's.
      - dependency-name: '@tapjs/asserts'
      # Version 1.18.13 clamps numbers beyond 32 bits, so some scripts would answer differently from Redis. It also uses
      # `memory.copy` and `memory.fill`, which our CPU metering rejects.
      - dependency-name: wasmoon-lua5.1

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    commit-message:
      prefix: ci
    groups:
      actions:
        patterns: ['*']
