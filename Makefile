.DEFAULT_GOAL := help
.PHONY: help test race lint fuzz demo bench compare ci

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z]+:.*## / { printf "%-7s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

test: ## the short run of the tests; those on real servers need redis-server
	go test ./...

race: ## the short run with the race detector
	go test -race -timeout 30m ./...

lint: ## gofmt, go vet and staticcheck on all modules
	@.ci/run lint

fuzz: ## every fuzz target for a minute
	@.ci/run fuzz 1m

demo: ## a lock under attack, live
	go run ./cmd/redlock demo

bench: ## benchmarks, rivals included (a module of its own)
	go -C bench test -run '^$$' -bench . -benchmem ./...

compare: ## speed, contention and hand-over beside other libraries, in a minute
	@for suite in throughput contend handover nodes waiters; do go -C bench run . $$suite --short || exit 1; done

ci: ## what the CI runs; installs what is missing
	@.ci/run
