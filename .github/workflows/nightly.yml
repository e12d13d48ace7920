name: nightly
on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
permissions:
  contents: read
jobs:
  # Every behaviour on real servers, 100,000 locks with rising tokens, thousands of schedules
  # of the chaos suite, and clients of the previous release through maintenance.
  long:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    env:
      REDLOCK_TEST_LONG: 1
      REDLOCK_TEST_REQUIRE: redis,faketime,history
    steps:
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends redis-server faketime
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # internal/install and internal/maintenance get versions from the history
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - run: go test -timeout 100m ./chaos/... ./cmd/redlock ./internal/acceptance ./internal/fleetmodel/... ./internal/install ./internal/maintenance
        env:
          REDLOCK_CHAOS_DIR: ${{ runner.temp }}/chaos # plans and histories of what failed
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: chaos
          path: ${{ runner.temp }}/chaos
          if-no-files-found: ignore # something else failed
  # Every kind of lock with every pair of calls, in virtual time.
  table:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    env:
      REDLOCK_TEST_LONG: 1
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - run: go test -timeout 100m ./redlock -run TestTable
