# This file tests the library with newer versions of go-redis. go.mod requires the oldest supported version.

go_redis=github.com/redis/go-redis/v9

# These packages depend on how go-redis behaves, or have tests with the build tag newestgoredis.
go_redis_packages=(./internal/redis/{goredis/...,address,cluster,redisnode,transport} ./internal/test/hooks)

# with_newest_go_redis runs a command in the bench module's workspace, which requires a recent go-redis.
# A copy of go.mod would not work, because staticcheck fails with -modfile.
with_newest_go_redis() {
	GOWORK=$(workspace_of ./bench) GOFLAGS="$GOFLAGS -tags=newestgoredis" "$@"
}

lint_newest_go_redis() {
	local packages=("${go_redis_packages[@]}" ./redlock)
	step 'newest go-redis: go vet' with_more_memory with_newest_go_redis go vet "${packages[@]}"
	step 'newest go-redis: staticcheck' with_more_memory with_newest_go_redis "$scratch/bin/staticcheck" -tags newestgoredis "${packages[@]}"
}

# require_no_dns fails if the tests of one of the given packages could send DNS queries.
require_no_dns() {
	local imports
	imports=$(go list -f '{{if or .TestImports .XTestImports}}{{.ImportPath}} {{.TestImports}} {{.XTestImports}}{{end}}' "$@") || return
	awk '!/internal\/test\/nodns/ { print "the tests of " $1 " must import internal/test/nodns"; failed = 1 } END { exit failed }' <<<"$imports"
}

# test_go_redis runs the tests that depend on go-redis, with the version that the environment selects.
test_go_redis() {
	go list -m "$go_redis" &&
		require_no_dns "${go_redis_packages[@]}" ./redlock &&
		go test -vet=off "${go_redis_packages[@]}" &&
		go test -vet=off -run ClientType ./redlock
}

test_newest_go_redis() { step 'newest go-redis: go test' with_newest_go_redis test_go_redis; }

# go_redis_minor_of prints the minor version of the go-redis that the module in a directory requires.
go_redis_minor_of() { GOWORK=off go -C "$1" list -m -f '{{.Version}}' "$go_redis" | cut -d. -f2; }

# supported_go_redis_versions prints the latest patch of every minor version, starting with the one in go.mod.
supported_go_redis_versions() {
	local oldest
	oldest=$(go_redis_minor_of .) || return
	go list -m -versions "$go_redis" | tr ' ' '\n' | grep -xE 'v9\.[0-9]+\.[0-9]+' |
		awk -F. -v oldest="$oldest" '$2 >= oldest { latest[$2] = $0 } END { for (minor in latest) print latest[minor] }' | sort -V
}

# test_go_redis_version selects a version in a copy of go.mod, so that the checkout stays unchanged.
test_go_redis_version() {
	local version=$1 copy=$scratch/go-redis-$1 newest tags=
	newest=$(go_redis_minor_of ./bench) || return
	if [ "$(cut -d. -f2 <<<"$version")" -ge "$newest" ]; then
		tags=newestgoredis
	fi
	cp go.mod "$copy.mod" &&
		cp go.sum "$copy.sum" &&
		GOWORK=off go get -modfile="$copy.mod" "$go_redis@$version" &&
		GOWORK=off GOFLAGS="$GOFLAGS -modfile=$copy.mod -tags=$tags" test_go_redis
}

# test_go_redis_versions tests the given versions, or else all supported ones. It continues after a failure, because the
# range of affected versions usually points to the cause.
test_go_redis_versions() {
	local versions=$* version failed=()
	title='list the versions of go-redis'
	[ -n "$versions" ] || versions=$(supported_go_redis_versions)
	[ -n "$versions" ]
	for version in $versions; do
		title="go-redis $version"
		printf '\n=== %s\n' "$title"
		test_go_redis_version "$version" || failed+=("$version")
	done
	title="go-redis ${failed[*]}"
	[ ${#failed[@]} -eq 0 ]
	printf '\nAll ok, %ds\n' "$SECONDS"
}
