# Runs the gate and the release steps for a version's tag, and publishes it if they pass. docs/internals/releasing.md
# lists the variables and secrets that the repository needs.
name: release

on:
  push:
    tags: ['v[0-9]*']

permissions:
  contents: read

concurrency: release-${{ github.ref }}

defaults:
  run:
    shell: bash

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: npm run release:version -- --check "$GITHUB_REF_NAME"

  gate:
    needs: version
    uses: ./.github/workflows/gate.yml

  release-run:
    needs: version
    uses: ./.github/workflows/steps.yml
    with:
      list: release

  publish:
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
          node-version: 26
      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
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
