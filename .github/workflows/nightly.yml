name: nightly
on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
permissions:
  contents: read
jobs:
  # .ci/long.sh has the long tests, .ci/servers.sh the tests on the newest Redis and Valkey, and .ci/goredis.sh the tests
  # with every supported version of go-redis.
  run:
    strategy:
      fail-fast: false
      matrix:
        step: [long, newest, goredis]
    runs-on: ubuntu-24.04
    timeout-minutes: 210
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # Some tests build earlier commits.
      - uses: ./.github/actions/setup
        with:
          cache: ${{ matrix.step }}
      - run: bash .ci/run ${{ matrix.step }}
        env:
          REDLOCK_CHAOS_DIR: ${{ runner.temp }}/chaos # Failed runs save their plans and histories here.
      - if: failure() || cancelled()
        uses: actions/upload-artifact@v7
        with:
          name: chaos-${{ matrix.step }}
          path: ${{ runner.temp }}/chaos
          if-no-files-found: ignore # The failure may be outside the chaos suite.
