# Runs each step of a list on a machine of its own, for the other workflows.
name: steps

on:
  workflow_call:
    inputs:
      list:
        description: Either release or weekly. Without a list, the steps of both run.
        type: string
        default: ''

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        run: .ci/run steps "$LIST" | jq --raw-input --null-input --raw-output '"steps=\([inputs])"' >>"$GITHUB_OUTPUT"
        env:
          LIST: ${{ inputs.list }}

  step:
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.plan.outputs.steps) }}
    uses: ./.github/workflows/run.yml
    with:
      step: ${{ matrix.step }}
