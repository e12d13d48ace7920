.DEFAULT_GOAL := help
.PHONY: help test race lint tidy fuzz spec demo bench compare ci

help: ## list the available targets
	@awk -F ':.*## ' '/^[a-z]+:.*## / { printf "%-7s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

test: ## run the short test suite (integration tests require redis-server)
	go test ./...

race: ## run the short test suite with the race detector
	go test -race -timeout 30m ./...

lint: ## run gofmt, go vet and staticcheck on all modules, and actionlint on the workflows
	@.ci/run lint

tidy: ## run go mod tidy in all modules, after a dependency update
	@.ci/run tidy

fuzz: ## run each fuzz target for one minute
	@.ci/run fuzz 1m

spec: ## check the Promela models of the protocol (requires spin and cc)
	@docs/internals/spec/run.sh

demo: ## run a live demo of locking during node failures
	go run ./cmd/redlock demo

bench: ## run the Go benchmarks in the bench module, including other libraries
	go -C bench test -run '^$$' -bench . -benchmem ./...

compare: ## compare throughput and contention with other libraries (about one minute)
	@for suite in quorum throughput contend; do go -C bench run . $$suite --short || exit 1; done

ci: ## run the CI checks, installing any missing tools
	@.ci/run
