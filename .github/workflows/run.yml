# Runs .ci/run on a hosted machine, for the other workflows.
name: run

on:
  workflow_call:
    inputs:
      step:
        description: A release step or a weekly step. Without one, the gate runs.
        type: string
        default: ''
      shard:
        description: A part of the gate, such as 1/3.
        type: string
        default: ''

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          # The tests build the released versions from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v5
        id: node
        with:
          node-version: 26
      - uses: actions/setup-python@v6
        with:
          python-version: '3.11'
      # This keeps the builds of the released versions and their figures for the comparison, but nothing of this build.
      - if: inputs.shard != ''
        uses: actions/cache@v5
        with:
          path: ${{ runner.temp }}/cache/ringhold-releases
          key: releases-${{ inputs.shard }}-${{ steps.node.outputs.node-version }}-${{ hashFiles('test/long/released-build.ts', 'test/comparison/*.ts', 'test/suite/costs.json') }}
      # Network namespaces and CPU quotas need root. Ubuntu has Chromium only as a snap, so the tests get Chrome.
      - run: >-
          sudo env "PATH=$PATH" "XDG_CACHE_HOME=$RUNNER_TEMP/cache" CHROMIUM=/usr/bin/google-chrome
          .ci/run ${STEP:+release "$STEP"} ${SHARD:+shard "$SHARD"}
        env:
          STEP: ${{ inputs.step }}
          SHARD: ${{ inputs.shard }}
      # The cache is saved without root.
      - if: inputs.shard != ''
        run: sudo mkdir -p "$RUNNER_TEMP/cache" && sudo chown -R "$USER" "$RUNNER_TEMP/cache"
