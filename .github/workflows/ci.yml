name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  # These jobs together run the same checks as a plain .ci/run, except that they fuzz for longer.
  linux:
    strategy:
      fail-fast: false
      matrix:
        part: [lint, test, race, add-ons, fuzz]
    runs-on: ubuntu-24.04 # The Ubuntu release determines the versions of Redis and the other test prerequisites.
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # internal/test/install gets versions from the history.
      - uses: ./.github/actions/setup
        with:
          cache: ${{ matrix.part }}
      - run: bash .ci/run ${{ matrix.part }}
        env:
          REDLOCK_CHAOS_DIR: ${{ runner.temp }}/chaos # Failed runs save their plans and histories here.
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: chaos-${{ matrix.part }}
          path: ${{ runner.temp }}/chaos
          if-no-files-found: ignore # The failure may be outside the chaos suite.

  # Redis is not available on these runners, so they only build the module and test the quorum logic.
  other:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-26, windows-2025]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: stable # These jobs also cover the newest major release of Go.
      - run: go build ./...
      - run: go test ./quorum/...

  # The tests start their own servers, so they run inside the official images.
  servers:
    strategy:
      fail-fast: false
      matrix:
        image:
          - redis:7.0 # Tags that name a Debian release stop receiving updates with that release.
          - redis:7.2
          - redis:7.4
          - redis:8
          - valkey/valkey:7.2
          - valkey/valkey:8.1
          - valkey/valkey:9
    runs-on: ubuntu-24.04
    container:
      image: ${{ matrix.image }}
      # Tests of the command leave orphaned processes, which the default first process does not reap. Some also hide
      # /proc in a mount namespace, which Docker's default capabilities and AppArmor profile forbid.
      options: --init --cap-add SYS_ADMIN --security-opt apparmor=unconfined
    timeout-minutes: 30
    env:
      GOFLAGS: -buildvcs=false
      REDLOCK_TEST_SLOW: 1
      REDLOCK_TEST_REQUIRE: redis,root,terminal,jq # No other job runs the tests that need root.
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git jq
      - run: | # Some Valkey images lack the redis-* command names.
          for tool in server cli; do
            command -v redis-$tool || ln -s "$(command -v valkey-$tool)" /usr/local/bin/redis-$tool
          done
          redis-server --version
      - uses: actions/checkout@v5
      - uses: ./.github/actions/setup
        with:
          cache: servers
      - run: >-
          go test -timeout 20m . ./internal/redis/redisnode ./internal/redis/transport/... ./internal/redis/wire
          ./internal/redis/goredis/... ./redlock/... ./multilock/... ./redlocktest/... ./cmd/redlock/...
          ./internal/test/acceptance

  # This job compares the API with the last release.
  api:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The release must be in the history.
      - uses: ./.github/actions/setup
        with:
          cache: api
      - run: bash .ci/api

  # This job fails after a merge that changes the library, until a maintainer runs .ci/pin on main.
  pin:
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The pinned commit must be in the history.
      - run: bash .ci/pin check

  # This job checks each module for known vulnerabilities in reachable code.
  vulnerabilities:
    strategy:
      fail-fast: false
      matrix:
        module: [., otel, prometheus, gocron, rueidis, valkey, examples, bench, judge, docker/kubernetes, docker/test, internal/test/programs]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/setup
      - run: go -C ${{ matrix.module }} run golang.org/x/vuln/cmd/govulncheck@v1.11.0 -test ./...
