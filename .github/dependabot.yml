# Dependabot updates every module and the workflow actions, and groups the dependencies of tests and tools.
# The modules that users import keep the oldest go-redis that works. .ci/run also tests the version in bench.
version: 2
updates:
  - package-ecosystem: gomod
    directory: /
    schedule: {interval: weekly}
    groups:
      tools-and-tests:
        patterns: ["*"]
    ignore:
      - dependency-name: github.com/redis/go-redis/v9
  - package-ecosystem: gomod
    directory: /otel
    schedule: {interval: weekly}
    groups:
      opentelemetry:
        patterns: ["go.opentelemetry.io/*"]
    ignore:
      - dependency-name: github.com/redis/go-redis/v9
  - package-ecosystem: gomod
    directories: [/gocron, /prometheus, /rueidis, /valkey]
    schedule: {interval: weekly}
    ignore:
      - dependency-name: github.com/redis/go-redis/v9
  - package-ecosystem: gomod
    directories: [/bench, /judge, /examples, /docker/kubernetes, /docker/test]
    schedule: {interval: monthly}
    groups:
      all:
        patterns: ["*"]
  - package-ecosystem: gomod
    directory: /internal/test/programs
    schedule: {interval: monthly}
    groups:
      all:
        patterns: ["*"]
    ignore: # Using the same go-redis as the library saves CI from compiling the library again.
      - dependency-name: github.com/redis/go-redis/*
  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: monthly}
