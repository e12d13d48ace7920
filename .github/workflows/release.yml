name: release
on:
  push:
    tags: ['v*']
permissions:
  contents: write # the release
  packages: write # the image
jobs:
  command:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The version is read from the tag.
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - run: .ci/dist
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --draft --title "$GITHUB_REF_NAME" dist/*.tar.gz dist/SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
      - run: |
          echo "${{ github.token }}" | docker login ghcr.io --username "${{ github.actor }}" --password-stdin
          docker buildx create --use
          docker buildx build --push --platform linux/amd64,linux/arm64 --file docker/command.Dockerfile \
            --tag "ghcr.io/quorumlock/redlock:$GITHUB_REF_NAME" --tag ghcr.io/quorumlock/redlock:latest dist
