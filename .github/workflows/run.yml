# Runs .ci/run on a hosted machine, for the other workflows.
name: run

on:
  workflow_call:
    inputs:
      step:
        description: A step of the release run. Without one, the gate runs.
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
        with:
          node-version: 24
      - uses: actions/setup-python@v6
        with:
          python-version: '3.11'
      # Network namespaces and CPU quotas need root. Ubuntu has Chromium only as a snap, so the tests get Chrome.
      - run: sudo env "PATH=$PATH" CHROMIUM=/usr/bin/google-chrome .ci/run ${STEP:+release "$STEP"}
        env:
          STEP: ${{ inputs.step }}
