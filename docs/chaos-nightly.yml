# Copy this file to .github/workflows/chaos.yml. It runs the chaos suite nightly,
# for 15 minutes per tier, against the library version in your go.mod.
# A summary appears on the workflow run page. The artifact contains the full report,
# junit.xml, and the fault plans and histories for any failures and warnings.
name: chaos
on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
permissions:
  contents: read
jobs:
  chaos:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - run: sudo apt-get update && sudo apt-get install -y redis-server faketime
      # "go list" fails if your module does not use the library. -mod=mod adds
      # the command's own dependencies to go.mod and go.sum in this checkout.
      - run: |
          go list -mod=mod -m github.com/quorumlock/redlock
          go install -mod=mod github.com/quorumlock/redlock/cmd/redlock
        env:
          GOWORK: 'off' # -mod=mod is not allowed in workspace mode
      - run: redlock chaos --duration 15m --report chaos-report
      - if: always() && hashFiles('chaos-report/summary.md') != ''
        run: cat chaos-report/summary.md >> "$GITHUB_STEP_SUMMARY"
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: chaos-report
          path: chaos-report
