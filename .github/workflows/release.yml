# For a tag such as v0.7.0: builds the packages, the image and their checksums, and attaches them to a draft release.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
env:
  MIDGE_REQUIRE_TOOLS: "1"
jobs:
  check:
    uses: ./.github/workflows/release-check.yml
  release:
    needs: check
    runs-on: ubuntu-latest
    timeout-minutes: 60
    defaults:
      run:
        shell: bash # with pipefail
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.26"
          check-latest: true
      - name: Check that the tag names the version in server/version.go
        run: test "$GITHUB_REF_NAME" = "v$(make -s version)"
      - run: make package
      - run: make docker
      - name: Add the image to the packages
        run: |
          version=$(make -s version)
          file=midge-$version-image-linux-amd64.tar.gz
          cd dist
          docker save "midge:$version" | gzip >"$file"
          sha256sum "$file" >>SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" dist/* --draft --verify-tag --title "midge ${GITHUB_REF_NAME#v}" --notes "Before you upgrade, read CHANGELOG.md."
        env:
          GH_TOKEN: ${{ github.token }}
