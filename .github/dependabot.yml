# Dependabot updates every module and the workflow actions. Each entry results in one pull request.
# It does not tidy a module that only depends on an updated one. If CI asks for "go mod tidy", run "make tidy" on the
# branch and push the result.
version: 2
updates:
  # The modules that users import keep the oldest go-redis that works. internal/test/programs uses the same version,
  # which saves CI from compiling the library again.
  - package-ecosystem: gomod
    directories: [/, /otel, /gocron, /prometheus, /rueidis, /valkey, /internal/test/programs]
    schedule: {interval: monthly}
    groups:
      library:
        patterns: ["*"]
    ignore:
      - dependency-name: github.com/redis/go-redis/*
  # .ci/run also tests the library with the go-redis version in bench.
  - package-ecosystem: gomod
    directories: [/bench, /judge, /examples, /docker/kubernetes, /docker/test]
    schedule: {interval: monthly}
    groups:
      tools:
        patterns: ["*"]
  # A test requires the example workflows in docs to use the same versions as CI.
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/setup, /docs]
    schedule: {interval: monthly}
    groups:
      actions:
        patterns: ["*"]
