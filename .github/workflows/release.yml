name: release
on:
  push:
    tags: ['v[0-9]*']
permissions:
  contents: write # the release
  packages: write # the image
jobs:
  command:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    env:
      IMAGE: ghcr.io/quorumlock/redlock
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The version is read from the tag.
      - uses: ./.github/actions/setup
      - run: .ci/dist
      - name: Push the image
        run: |
          tags=(--tag "$IMAGE:$GITHUB_REF_NAME")
          # A pre-release or a fix for an older version must not become "latest".
          newest=$(git tag --list 'v[0-9]*' --sort=version:refname | sed '/-/d' | tail -n 1)
          if [ "$GITHUB_REF_NAME" = "$newest" ]; then
            tags+=(--tag "$IMAGE:latest")
          fi
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          docker buildx create --use
          docker buildx build --push --platform linux/amd64,linux/arm64 \
            --file docker/command.Dockerfile "${tags[@]}" dist
        env:
          GH_TOKEN: ${{ github.token }}
      # This step is last, so that running the job again after a failure does not create a second draft.
      - name: Create a draft release
        run: |
          flags=(--verify-tag --draft --title "$GITHUB_REF_NAME")
          if [[ $GITHUB_REF_NAME == *-* ]]; then
            flags+=(--prerelease)
          fi
          gh release create "$GITHUB_REF_NAME" "${flags[@]}" dist/*.tar.gz dist/SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
