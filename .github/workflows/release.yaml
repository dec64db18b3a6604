# docs/internals/releasing.md describes the variables and the secret.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  ZEROSCALE_IMAGE_REPOSITORY: ${{ vars.IMAGE_REPOSITORY }}

jobs:
  tag:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: deploy/version "$GITHUB_REF_NAME"
      - run: ': "${ZEROSCALE_IMAGE_REPOSITORY:?set the repository variable IMAGE_REPOSITORY to HOST/PATH}"'

  checks:
    needs: tag
    uses: ./.github/workflows/ci.yaml
    with:
      release: true

  build:
    needs: tag
    strategy:
      matrix:
        include:
          - {architecture: amd64, runner: ubuntu-24.04}
          - {architecture: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    # Its glibc is the oldest that the packages run on, and the one in the images.
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      # The images take their libraries from here, with the security updates.
      - run: apt-get update && apt-get install --yes --only-upgrade libc6 libgcc-s1 ca-certificates
      - run: deploy/package target/out
      - run: deploy/images target/out/${{ matrix.architecture }} queue-proxy activator autoscaler zeroscale
        env:
          ZEROSCALE_IMAGE_SOURCE: ${{ github.server_url }}/${{ github.repository }}
          ZEROSCALE_IMAGE_REVISION: ${{ github.sha }}
      - run: deploy/smoke-test --install target/out/*.tar.gz target/out/*.deb target/out/${{ matrix.architecture }}/*.tar
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.architecture }}
          path: target/out

  cluster:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    container:
      image: rust:1.100-bookworm
      # The test cluster creates namespaces and cgroups, and its containerd cannot keep layers on an overlay.
      options: --privileged --cgroupns=host --init --volume /tmp
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: '1.27'
          cache: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: actions/download-artifact@v5
        with:
          name: amd64
          path: target/out
      - run: mkdir target/unpacked && tar -xf target/out/*.tar.gz -C target/unpacked --strip-components=1
      - run: tests/cluster/run --images target/out/amd64 scaling::a_running_deployment services::injection lifecycle::deletion
        env:
          ZEROSCALE_BIN_DIR: target/unpacked/bin

  publish:
    needs: [checks, build, cluster]
    # It has skopeo, jq, helm and gh.
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          path: out
          merge-multiple: true
      - run: deploy/publish "$GITHUB_REF_NAME" out
        env:
          ZEROSCALE_REGISTRY_USER: ${{ vars.REGISTRY_USER || github.actor }}
          # The job's token goes to a registry only on request, since the host may not be GitHub's.
          ZEROSCALE_REGISTRY_PASSWORD: ${{ vars.REGISTRY_IS_GITHUB == 'true' && github.token || secrets.REGISTRY_PASSWORD }}
      - name: Create the GitHub release
        working-directory: out
        env:
          GH_TOKEN: ${{ github.token }}
          PRERELEASE: ${{ contains(github.ref_name, '-') }}
          CHANGELOG: ${{ github.server_url }}/${{ github.repository }}/blob/${{ github.ref_name }}/CHANGELOG.md
        run: |
          sha256sum -- *.tar.gz *.deb *.tgz >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --verify-tag --prerelease="$PRERELEASE" \
            --notes "See the [changelog]($CHANGELOG). The images and the chart are under \`$ZEROSCALE_IMAGE_REPOSITORY\`." \
            -- *.tar.gz *.deb *.tgz SHA256SUMS
