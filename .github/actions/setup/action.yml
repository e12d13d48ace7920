name: setup
description: Installs Go on a Linux runner, and optionally restores the job's module and build caches.
inputs:
  cache:
    description: The name of the job's cache. Without a name, nothing is cached.
runs:
  using: composite
  steps:
    - id: go
      uses: actions/setup-go@v6
      with:
        go-version: '1.27' # Reading go.mod would install its exact version, without later security fixes.
        check-latest: true # The runner's own copy may be an older patch release.
        cache: false # All jobs would share one key, and only the first job to finish would save its cache.
    - if: inputs.cache != ''
      uses: actions/cache@v5
      with:
        key: go-${{ inputs.cache }}-${{ steps.go.outputs.go-version }}-${{ hashFiles('**/go.sum') }}
        path: |
          ~/.cache/go-build
          ~/go/pkg/mod
    - run: go clean -testcache # A restored test result may come from another version of Redis.
      shell: bash
