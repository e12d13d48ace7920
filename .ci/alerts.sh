# This file checks the Prometheus alerting rules.

promtool=$servers_cache/prometheus/promtool

# download_promtool extracts promtool from Debian's package. Installing the package would start a Prometheus server.
download_promtool() {
	local directory=${promtool%/*}/apt
	[ ! -x "$promtool" ] || return 0
	rm -rf "$directory" # An interrupted run may have left a partial download.
	prepare_apt "$directory" bookworm
	(cd "$directory/archives" && apt_in "$directory" download prometheus)
	dpkg-deb -x "$directory"/archives/prometheus_*.deb "$directory"
	mv "$directory/usr/bin/promtool" "$promtool"
	rm -rf "$directory"
}

alerts() {
	step 'download promtool' download_promtool
	step 'promtool check rules' "$promtool" check rules --lint-fatal prometheus/alerts.yml
	step 'promtool test rules' "$promtool" test rules prometheus/testdata/*_test.yml
}
