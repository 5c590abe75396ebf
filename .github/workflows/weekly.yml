# Runs the gate, the release steps and the weekly steps, and publishes nothing. After 60 days without activity, GitHub
# disables a scheduled workflow with all its triggers, so no other workflow may have a schedule.
name: weekly

on:
  schedule:
    - cron: '17 2 * * 1'
  workflow_dispatch:

permissions:
  contents: read

concurrency: weekly-${{ github.ref }}

jobs:
  gate:
    uses: ./.github/workflows/gate.yml

  steps:
    uses: ./.github/workflows/steps.yml
