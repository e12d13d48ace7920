# Dependabot updates every module and the workflow actions. Each entry results in one pull request.
version: 2
updates:
  # A nested module builds only if it requires versions at least as recent as the modules that it replaces. All modules
  # are therefore updated together, including the indirect requirements that they share. If CI still asks for
  # "go mod tidy", run "make tidy" on the branch, and allow that dependency here.
  - package-ecosystem: gomod
    directories: [/, /otel, /gocron, /prometheus, /rueidis, /valkey,
      /bench, /judge, /examples, /docker/kubernetes, /docker/test, /internal/test/programs]
    schedule: {interval: monthly}
    groups:
      modules:
        patterns: ["*"]
    allow: # Allowing every indirect dependency would separate modernc.org/sqlite from the libc version that it needs.
      - {dependency-type: direct}
      - {dependency-type: indirect, dependency-name: github.com/alicebob/miniredis/v2}
      - {dependency-type: indirect, dependency-name: github.com/go-co-op/gocron/v2}
      - {dependency-type: indirect, dependency-name: github.com/jonboulle/clockwork}
      - {dependency-type: indirect, dependency-name: github.com/yuin/gopher-lua}
      - {dependency-type: indirect, dependency-name: golang.org/x/sys}
    ignore: # The modules that users import keep the oldest go-redis that works. The nightly workflow tests newer ones.
      - dependency-name: github.com/redis/go-redis/*
  # A test requires the example workflows in docs to use the same versions as CI.
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/setup, /docs]
    schedule: {interval: monthly}
    groups:
      actions:
        patterns: ["*"]
