# Runs the gate and the release steps, and publishes a version's tag if they pass. Without a tag, it also runs the weekly
# steps. docs/internals/releasing.md lists the variables and secrets that the repository needs.
name: release

on:
  push:
    tags: ['v[0-9]*']
  schedule:
    - cron: '17 2 * * 1'
  workflow_dispatch:

permissions:
  contents: read

concurrency: release-${{ github.ref }}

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
      - if: github.ref_type == 'tag'
        run: npm run release:version -- --check "$GITHUB_REF_NAME"
      - id: list
        run: .ci/run steps "$LIST" | jq --raw-input --null-input --raw-output '"steps=\([inputs])"' >>"$GITHUB_OUTPUT"
        env:
          LIST: ${{ github.event_name == 'push' && 'release' || '' }}

  gate:
    needs: plan
    uses: ./.github/workflows/gate.yml

  release-run:
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.plan.outputs.steps) }}
    uses: ./.github/workflows/run.yml
    with:
      step: ${{ matrix.step }}

  publish:
    if: github.event_name == 'push' && github.ref_type == 'tag'
    needs: [gate, release-run]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    environment: release
    # Two versions that are published together could both take the tag `latest`.
    concurrency: publish
    permissions:
      attestations: write
      contents: write
      id-token: write
    env:
      RELEASE_REPOSITORY: ${{ github.server_url }}/${{ github.repository }}
      RELEASE_NPM_REGISTRY: ${{ vars.RELEASE_NPM_REGISTRY }}
      RELEASE_OCI_REGISTRY: ${{ vars.RELEASE_OCI_REGISTRY }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - uses: docker/setup-qemu-action@v3
      - uses: docker/setup-buildx-action@v3
      - run: npm ci
      - run: npm run release -- --no-image
      - run: npm run release:publish -- --dry-run
      - uses: actions/attest-build-provenance@v3
        with:
          subject-path: release/**/*.tgz
      - name: Log in to the registry of the image and the chart
        run: |
          login=(login "${RELEASE_OCI_REGISTRY%%/*}" --username "$OCI_USERNAME" --password-stdin)
          docker "${login[@]}" <<<"$OCI_PASSWORD"
          "$(node scripts/helm.js)" registry "${login[@]}" <<<"$OCI_PASSWORD"
        env:
          OCI_USERNAME: ${{ secrets.OCI_USERNAME }}
          OCI_PASSWORD: ${{ secrets.OCI_PASSWORD }}
      # npm authenticates with the job's identity (trusted publishing), and adds the provenance itself.
      - run: npm run release:publish
      - name: Attach the release's folder to the tag
        run: |
          folder=ringhold-${GITHUB_REF_NAME#v}
          tar -C release -cf "$folder.tar" "$folder"
          released=$(gh release list --exclude-drafts --exclude-pre-releases --limit 1000 --json tagName --jq '.[].tagName')
          highest=$(printf '%s\n' "$released" "$GITHUB_REF_NAME" | sort --version-sort | tail -n 1)
          if [[ $highest == "$GITHUB_REF_NAME" && $IS_PRERELEASE == false ]]; then latest=true; else latest=false; fi
          gh release create "$GITHUB_REF_NAME" "$folder.tar" --verify-tag --latest="$latest" \
            --prerelease="$IS_PRERELEASE" --notes "$RELEASE_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md"
        env:
          GH_TOKEN: ${{ github.token }}
          IS_PRERELEASE: ${{ contains(github.ref_name, '-') }}
