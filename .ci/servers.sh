# The steps of .ci/run that get other servers than the one on the PATH, and test on them. The servers are Debian's
# packages, unpacked into a cache. They run with the loader and the libraries of their own release.

servers_cache=${XDG_CACHE_HOME:-$HOME/.cache}/redlock-ci/servers
debian_keyring=/usr/share/keyrings/debian-archive-keyring.gpg

# apt_in runs apt-get with its sources, lists and downloads in a folder. It sees no package as installed.
apt_in() {
	local folder=$1
	shift
	apt-get -qq -o "Dir::Etc::SourceList=$folder/sources.list" -o Dir::Etc::SourceParts=- \
		-o "Dir::State::Lists=$folder/lists" -o "Dir::State::status=$folder/status" \
		-o "Dir::Cache=$folder" -o Dir::Cache::pkgcache=pkgcache.bin -o APT::Update::Error-Mode=any "$@"
}

# prepare_apt downloads the package lists of the given Debian suites into a directory, for use by apt_in.
prepare_apt() {
	local folder=$1 suites=$2 suite
	mkdir -p "$folder/lists/partial" "$folder/archives/partial"
	touch "$folder/status"
	for suite in $suites; do
		echo "deb [signed-by=$debian_keyring target=Packages] http://deb.debian.org/debian $suite main"
	done >"$folder/sources.list"
	apt_in "$folder" update
}

# download_servers puts the packages of servers and of their libraries into FOLDER/archives. apt checks the signatures.
# The servers come from the last of the suites that has them, and the libraries from the first.
#
#   download_servers FOLDER 'SUITE…' SERVER…
download_servers() {
	local folder=$1 suites=$2 server libraries
	shift 2
	prepare_apt "$folder" "$suites"
	for server in "$@"; do
		(cd "$folder/archives" && apt_in "$folder" download -t "${suites##* }" "$server-server" "$server-tools")
		# The package -tools has the program. Its other dependencies only serve to install a service.
		libraries=$(dpkg-deb -f "$folder/archives/$server"-tools_*.deb Depends | grep -oE '\b(lib|lua-)[^ ,]+')
		apt_in "$folder" install --download-only --no-install-recommends $libraries
	done
}

# write_launcher makes FOLDER/SERVER/redis-server, which starts a server under the name that tests look for.
write_launcher() {
	local folder=$1 server=$2 loader libraries
	loader=$(find "$folder" -path '*-linux-gnu/ld-linux-*.so.*')
	libraries=$(echo "$folder"/usr/lib/*-linux-gnu)
	mkdir "$folder/$server"
	cat >"$folder/$server/redis-server" <<-EOF
		#!/bin/sh
		exec '$loader' --library-path '${loader%/*}:$libraries' '$folder/usr/bin/$server-server' "\$@"
	EOF
	chmod +x "$folder/$server/redis-server"
}

# unpack_servers fills a folder of the cache, unless that is done. Its arguments are those of download_servers.
unpack_servers() {
	local folder=$1 package server
	[ ! -e "$folder/complete" ] || return 0
	rm -rf "$folder" # A run that was ended leaves a part of it.
	download_servers "$folder/apt" "${@:2}"
	for package in "$folder"/apt/archives/*.deb; do
		dpkg-deb -x "$package" "$folder"
	done
	rm -rf "$folder/apt"
	for server in "${@:3}"; do
		write_launcher "$folder" "$server"
	done
	touch "$folder/complete"
}

# old_redis gets the Redis 6.0 of Debian 11, and names it in REDLOCK_TEST_REDIS6.
old_redis() {
	unpack_servers "$servers_cache/bullseye" bullseye redis
	export REDLOCK_TEST_REDIS6=$servers_cache/bullseye/redis/redis-server
	"$REDLOCK_TEST_REDIS6" --version
}

# require_version prints the version of the redis-server in a folder, and fails if it is below the given one.
require_version() {
	local version
	version=$("$1/redis-server" --version | grep -oP ' v=\K\S+')
	echo "${1##*/} $version"
	if dpkg --compare-versions "$version" lt "$2"; then
		echo "docs/internals/servers.md names version $2, which Debian did not give" >&2
		return 1
	fi
}

# go_test_on runs go test with the redis-server in a folder, and without the tests on embedded nodes.
go_test_on() {
	local folder=$1
	shift
	PATH=$folder:$PATH REDLOCK_TEST_ONLY=servers REDLOCK_TEST_REQUIRE=${REDLOCK_TEST_REQUIRE:-},redis go test -count=1 "$@"
}

# test_library_on tests the scripts, the transport and the whole stack. The longest package is named first, so that
# it starts first.
test_library_on() {
	go_test_on "$1" ./internal/test/acceptance ./internal/redis/{transport/...,wire,goredis} . ./node
}

# test_briefly_on runs the library's tests beside those of clusters, which mostly wait.
test_briefly_on() {
	local clusters status=0
	go_test_on "$1" -run '^TestCluster$|^TestScripts$/cluster' ./chaos ./cmd/redlock &
	clusters=$!
	test_library_on "$1" || status=1
	wait "$clusters" || status=1
	return "$status"
}

# servers runs what depends most on the server on Redis 8.0 and Valkey 8.1, those of Debian 13.
servers() {
	local folder=$servers_cache/trixie
	step 'get Redis 8.0 and Valkey 8.1' unpack_servers "$folder" trixie redis valkey
	require_version "$folder/redis" 8.0
	require_version "$folder/valkey" 8.1
	step 'go test on Redis 8.0' test_briefly_on "$folder/redis"
	step 'go test on Valkey 8.1' test_briefly_on "$folder/valkey"
}

# test_thoroughly_on adds the command, the test tools, the other client libraries, and the chaos plans in real time.
test_thoroughly_on() {
	local folder=$1 module status=0
	test_library_on "$folder" || status=1
	# These tests and examples give redlocktest a stand-in for their test, which cannot skip.
	go_test_on "$folder" -skip 'NewLocker|^Example' ./cmd/redlock ./redlocktest ./internal/test/sentineltest ./leader || status=1
	go_test_on "$folder" -run '^Test(Cluster|KillInMidAcquire|.*RealServers)$' ./chaos || status=1
	for module in rueidis valkey; do
		(cd "$module" && go_test_on "$folder" ./...) || status=1
	done
	return "$status"
}

# newest_servers runs what depends on the server on the newest Redis and Valkey of Debian's sid and experimental.
# It is no part of the gate, because those suites change from day to day. So it gets the servers anew each time.
newest_servers() {
	local folder=$servers_cache/newest
	export REDLOCK_TEST_SLOW=1 REDLOCK_TEST_REQUIRE=redis,ipv6,terminal,atomicmoves
	step 'install' install
	rm -rf "$folder"
	step 'get the newest Redis and Valkey' unpack_servers "$folder" 'sid experimental' redis valkey
	require_version "$folder/redis" 8.6
	require_version "$folder/valkey" 9.1
	step 'go test on the newest Redis' test_thoroughly_on "$folder/redis"
	step 'go test on the newest Valkey' test_thoroughly_on "$folder/valkey"
}
