# The long run of .ci/run: all tests that REDLOCK_TEST_LONG extends, in an hour on two cores.
#
# Tests on real servers mostly wait, but must not wait for a core. So they run one package at a time. Beside them, tests
# in virtual time use what is left of the cores, at a lower priority.

# All long tests of these packages run in virtual time, or without a clock.
computing_packages=(./internal/locker/waiting ./internal/test/fleetmodel ./internal/test/fleetmodel/longlocks ./chaos/sim)
# These are the searches of ./chaos in virtual time. A test that is missing here runs with those on real servers.
computing_chaos_tests='^Test(Sim|Stack|LeaderOnHostedEndpoints|MaintenanceInSimulatedTime)$'

long_failures=$scratch/failures # This file has the titles of the steps that have failed.

# long_packages prints the folders, in any module, whose tests ask whether the run is long.
long_packages() {
	grep -rlE 'REDLOCK_TEST_LONG|/chaos/internal/seeds"' --include='*_test.go' . | xargs dirname | LC_ALL=C sort -u
}

long_test() { go -C "$1" test -count=1 -timeout 55m "${@:2}"; }

# long_step is like step, but notes a failure and goes on.
long_step() {
	local status
	set +e # With "||" in its place, the shell would not stop within the step either.
	(
		set -e
		job_groups=() # A subshell cannot wait for the jobs of its parent.
		step "$@"
	)
	status=$?
	set -e
	if [ "$status" -ne 0 ]; then
		printf '*** FAILED: %s\n' "$1" | tee -a "$long_failures"
	fi
}

has_whole_history() {
	if [ "$(git -c safe.directory='*' rev-parse --is-shallow-repository)" != false ]; then
		echo 'the tests build earlier commits: fetch the whole history (git fetch --unshallow)' >&2
		return 1
	fi
}

# test_usual_cells plays all of the cells of which the gate plays a sample.
test_usual_cells() { REDLOCK_TEST_LONG='' TABLE=usual long_test ./redlock -run '^TestTable$'; }

test_in_real_time() {
	local pkg
	for pkg in $(long_packages); do
		[[ " ${computing_packages[*]} " != *" $pkg "* ]] || continue
		case $pkg in
		./chaos) long_step "$pkg in real time" long_test "$pkg" -skip "$computing_chaos_tests" ;;
		./chaos/controls) ;; # This package runs alone, in the end.
		./chaos/docker) long_step "$pkg" long_test "$pkg" -exec "${as_root[*]:+sudo -E}" ;; # Dropping packets takes root.
		./redlock) long_step "$pkg" long_test "$pkg" -skip '^TestTable$' ;;
		./internal/test/maintenance) long_step "$pkg" long_test "$pkg" -parallel 6 ;;
		*) long_step "$pkg" long_test "$pkg" ;;
		esac
	done
	long_step './internal/test/acceptance with -race' race_whole_stack
}

# race_whole_stack shows the race detector the bubbles of ./internal/test/acceptance too, for which the gate has no time.
race_whole_stack() { REDLOCK_TEST_LONG='' long_test ./internal/test/acceptance "${race_flags[@]}"; }

# race_slow_tests shows the race detector the slow tests of ./redlock too, for which the gate has no time.
race_slow_tests() { REDLOCK_TEST_LONG='' long_test ./redlock "${race_flags[@]}" -skip "$real_time_tests|^TestTable\$"; }

search_chaos() {
	long_step './chaos in virtual time' long_test ./chaos -run "$computing_chaos_tests"
	long_step './redlock with -race' race_slow_tests
}

search_models() {
	local pkg day=$(($(date +%s) / 86400))
	for pkg in "${computing_packages[@]}"; do
		long_step "$pkg" with_more_memory long_test "$pkg"
	done
	long_step 'the usual cells of the table of ./redlock' test_usual_cells
	# The whole table would take both cores for more than an hour. So each day plays another part of it.
	long_step "the table of ./redlock, with -day $day" long_test ./redlock -run '^TestTable$' -day "$day"
}

long_run() {
	step 'install' install
	step 'history' has_whole_history
	export REDLOCK_TEST_LONG=1 REDLOCK_TEST_REQUIRE=redis,faketime,docker,ipv6,history
	title='the long run'
	start_job search_chaos 15
	start_job search_models 15
	test_in_real_time
	await_all_jobs
	long_step './chaos/controls' long_test ./chaos/controls -v # Its searches are timed, and take both cores.
	if [ -s "$long_failures" ]; then
		printf '\n%s\n' "$(<"$long_failures")" >&2
		return 1
	fi
	printf '\nAll ok, %ds\n' "$SECONDS"
}
