# Copy this file to .github/workflows/judge.yml. Every night, it runs all tests whose names contain Judge.
# The tests must use $JUDGE_SEED as Config.Seed. Otherwise they repeat the same plans every night.
name: judge
on:
  schedule:
    - cron: '17 3 * * *'
  workflow_dispatch:
permissions:
  contents: read
jobs:
  judge:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends redis-server # for redlocktest.Processes
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - run: echo "JUDGE_SEED=$(date +%s)" | tee -a "$GITHUB_ENV"
      - run: go test -count=1 -timeout 25m -run Judge ./... # -count=1 prevents a cached result
        env:
          REDLOCK_CHAOS_DIR: ${{ runner.temp }}/chaos # reports, and the fault plans and histories of failed runs
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: chaos
          path: ${{ runner.temp }}/chaos
          if-no-files-found: ignore # unrelated failures produce no files
