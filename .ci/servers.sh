# This file downloads other versions of Redis and Valkey and runs tests on them. The servers are Debian packages,
# unpacked into a cache. Each runs with the dynamic loader and libraries of its own Debian release.

servers_cache=${XDG_CACHE_HOME:-$HOME/.cache}/redlock-ci/servers
debian_keyring=/usr/share/keyrings/debian-archive-keyring.gpg

# apt_in runs apt-get with its sources, lists and downloads in a directory. It sees no package as installed.
apt_in() {
	local directory=$1
	shift
	apt-get -qq -o "Dir::Etc::SourceList=$directory/sources.list" -o Dir::Etc::SourceParts=- \
		-o "Dir::State::Lists=$directory/lists" -o "Dir::State::status=$directory/status" \
		-o "Dir::Cache=$directory" -o Dir::Cache::pkgcache=pkgcache.bin -o APT::Update::Error-Mode=any "$@"
}

# prepare_apt downloads the package lists of the given Debian suites into a directory, for use by apt_in.
prepare_apt() {
	local directory=$1 suites=$2 suite
	mkdir -p "$directory/lists/partial" "$directory/archives/partial"
	touch "$directory/status"
	# Debian moves a release to its archive after its end of life. apt tries these mirrors in order for each file.
	printf '%s\tpriority:%d\n' http://deb.debian.org/debian 1 http://archive.debian.org/debian 2 >"$directory/mirrors"
	for suite in $suites; do
		echo "deb [signed-by=$debian_keyring target=Packages] mirror+file:$directory/mirrors $suite main"
	done >"$directory/sources.list"
	apt_in "$directory" update
}

# download_servers puts the packages of servers and of their libraries into DIRECTORY/archives. apt checks the signatures.
# The servers come from the last of the suites that has them, and the libraries from the first.
#
#   download_servers DIRECTORY 'SUITE…' SERVER…
download_servers() {
	local directory=$1 suites=$2 server libraries
	shift 2
	prepare_apt "$directory" "$suites"
	for server in "$@"; do
		(cd "$directory/archives" && apt_in "$directory" download -t "${suites##* }" "$server-server" "$server-tools")
		# The -tools package contains the binary. Apart from libraries, its dependencies only install the service.
		libraries=$(dpkg-deb -f "$directory/archives/$server"-tools_*.deb Depends | grep -oE '\b(lib|lua-)[^ ,]+')
		apt_in "$directory" install --download-only --no-install-recommends $libraries
	done
}

# write_launcher creates DIRECTORY/SERVER/redis-server, which starts a server under the name that tests look for.
write_launcher() {
	local directory=$1 server=$2 loader libraries
	loader=$(find "$directory" -path '*-linux-gnu/ld-linux-*.so.*')
	libraries=$(echo "$directory"/usr/lib/*-linux-gnu)
	mkdir "$directory/$server"
	cat >"$directory/$server/redis-server" <<-EOF
		#!/bin/sh
		exec '$loader' --library-path '${loader%/*}:$libraries' '$directory/usr/bin/$server-server' "\$@"
	EOF
	chmod +x "$directory/$server/redis-server"
}

# unpack_servers downloads and unpacks servers, unless they are already cached. It takes the same arguments as
# download_servers.
unpack_servers() {
	local directory=$1 package server
	[ ! -e "$directory/complete" ] || return 0
	rm -rf "$directory" # An interrupted run may have left a partial download.
	download_servers "$directory/apt" "${@:2}"
	for package in "$directory"/apt/archives/*.deb; do
		dpkg-deb -x "$package" "$directory"
	done
	rm -rf "$directory/apt"
	for server in "${@:3}"; do
		write_launcher "$directory" "$server"
	done
	touch "$directory/complete"
}

# old_redis downloads Redis 6.0 from Debian 11, and exports its path as REDLOCK_TEST_REDIS6.
old_redis() {
	unpack_servers "$servers_cache/bullseye" bullseye redis
	export REDLOCK_TEST_REDIS6=$servers_cache/bullseye/redis/redis-server
	"$REDLOCK_TEST_REDIS6" --version
}

# require_version prints the version of the redis-server in a directory, and fails if it is below the given one.
require_version() {
	local version
	version=$("$1/redis-server" --version | grep -oP ' v=\K\S+')
	echo "${1##*/} $version"
	if dpkg --compare-versions "$version" lt "$2"; then
		echo "docs/internals/servers.md lists version $2, but Debian provided an older version" >&2
		return 1
	fi
}

# go_test_on runs go test with the redis-server in a directory, and without the tests on embedded nodes.
go_test_on() {
	local directory=$1
	shift
	PATH=$directory:$PATH REDLOCK_TEST_ONLY=servers REDLOCK_TEST_REQUIRE=${REDLOCK_TEST_REQUIRE:-},redis go test -count=1 "$@"
}

# test_library_on tests the scripts, the transport and the whole stack. The longest package is named first, so that
# it starts first.
test_library_on() {
	go_test_on "$1" ./internal/test/acceptance ./internal/redis/{transport/...,wire,goredis/...,redisnode} .
}

# test_briefly_on runs the library's tests in parallel with the cluster tests, which mostly wait.
test_briefly_on() {
	local clusters status=0
	go_test_on "$1" -run '^TestCluster$|^TestScripts$/cluster' ./chaos ./cmd/redlock &
	clusters=$!
	test_library_on "$1" || status=1
	wait "$clusters" || status=1
	return "$status"
}

# servers runs the most server-dependent tests on Redis 8.0 and Valkey 8.1 from Debian 13.
servers() {
	local directory=$servers_cache/trixie
	step 'download Redis 8.0 and Valkey 8.1' unpack_servers "$directory" trixie redis valkey
	require_version "$directory/redis" 8.0
	require_version "$directory/valkey" 8.1
	step 'go test on Redis 8.0' test_briefly_on "$directory/redis"
	step 'go test on Valkey 8.1' test_briefly_on "$directory/valkey"
}

# test_thoroughly_on adds the command, the test tools, the other client libraries, and the chaos plans in real time.
test_thoroughly_on() {
	local directory=$1 module status=0
	test_library_on "$directory" || status=1
	# The excluded tests and examples pass redlocktest a fake testing.TB, which does not support Skip.
	go_test_on "$directory" -skip 'NewLocker|^Example' ./cmd/redlock ./redlocktest ./internal/test/sentineltest ./leader || status=1
	go_test_on "$directory" -run '^Test(Cluster|KillInMidAcquire|.*RealServers)$' ./chaos || status=1
	for module in rueidis valkey; do
		(cd "$module" && go_test_on "$directory" ./...) || status=1
	done
	return "$status"
}

# newest_servers runs the server-dependent tests on the newest Redis and Valkey in Debian sid and experimental. Those
# suites change daily, so this step always downloads the servers again and is not required for a merge.
newest_servers() {
	local directory=$servers_cache/newest
	export REDLOCK_TEST_SLOW=1 REDLOCK_TEST_REQUIRE=redis,ipv6,terminal,atomicmoves
	step 'install' install
	rm -rf "$directory"
	step 'download the newest Redis and Valkey' unpack_servers "$directory" 'sid experimental' redis valkey
	require_version "$directory/redis" 8.6
	require_version "$directory/valkey" 9.1
	step 'go test on the newest Redis' test_thoroughly_on "$directory/redis"
	step 'go test on the newest Valkey' test_thoroughly_on "$directory/valkey"
}
