# Builds the release files. For a tag, it also pushes image and chart, and drafts the release.
name: Release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test:
    uses: ./.github/workflows/tiers.yml
    with:
      # In one run with release, smoke uses the optimised program.
      commands: '[".ci/run full", "tests/run release smoke"]'
  files:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    permissions:
      contents: write
      packages: write
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - run: rustup toolchain install 1.100 --profile minimal --component llvm-tools && rustup default 1.100
    - run: sudo apt-get update && sudo apt-get install -y --no-remove buildah skopeo gcc-aarch64-linux-gnu libc6-dev-arm64-cross
    - name: Rehearse
      if: github.ref_type != 'tag'
      run: manifests/release --rehearse "ghcr.io/${GITHUB_REPOSITORY,,}"
    - name: Build and publish
      if: github.ref_type == 'tag'
      env:
        GH_TOKEN: ${{ github.token }}
      run: |
        skopeo login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
        helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
        manifests/release --push "ghcr.io/${GITHUB_REPOSITORY,,}"
        files=target/releases/${GITHUB_REF_NAME#v}
        gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file "$files/release-notes.md" "$files"/*
    - uses: actions/upload-artifact@v6
      with:
        name: release
        path: target/releases/
        if-no-files-found: error
    - name: Pull without a login
      if: github.ref_type == 'tag'
      run: |
        for package in "$GITHUB_REPOSITORY" "$GITHUB_REPOSITORY_OWNER/charts/etcd-warden"; do
          skopeo inspect --raw --no-creds "docker://ghcr.io/${package,,}:${GITHUB_REF_NAME#v}"
        done
