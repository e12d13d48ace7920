# This file runs and reports the steps of .ci/run. A job is a series of steps that runs in the background. Its output is
# buffered until it exits, so that the output of different steps is never interleaved.

scratch=$(mktemp -d)     # This directory has the output and the temporary files of the jobs.
title=start              # This is the title of the step that is running or has failed.
declare -A job_groups=() # This maps the name of each job that has not been awaited to its process group.

finish() {
	local status=$? name
	# A second signal would leave the jobs running. So would SIGPIPE, if the reader of the output has gone.
	trap '' HUP INT PIPE TERM
	set +e # A write error must not interrupt the cleanup.
	for name in "${!job_groups[@]}"; do
		kill -- "-${job_groups[$name]}" 2>/dev/null
		wait "${job_groups[$name]}" 2>/dev/null
		if grep -qsE '^(--- FAIL|FAIL|panic:|\*\*\* FAILED)' "$scratch/$name.log"; then # Its failures must still be reported.
			printf '\n##### Interrupted background job: %s\n' "$name"
			cat "$scratch/$name.log"
		fi
	done
	rm -rf "$scratch" # This may fail, since the children of a job may still be writing there.
	[ "$status" -eq 0 ] || printf '\n*** FAILED: %s\n' "$title" >&2
}
trap finish EXIT
trap 'trap "" HUP INT PIPE TERM; exit 1' HUP INT PIPE TERM # A second signal may come before finish begins.

# step runs a command under a heading and prints how long it took.
step() {
	local start=$SECONDS
	title=$1
	shift
	printf '\n=== %s\n' "$title"
	"$@"
	printf -- '--- %s: ok, %ds\n' "$title" $((SECONDS - start))
	await_finished_jobs
}

# start_job starts a function as the job of that name. Its second argument is the job's niceness, from 0 to 19.
start_job() {
	local name=$1 niceness=$2
	set -m # The job gets a process group, so that it can be killed with its children.
	(
		job_groups=()
		title=$name # A failure before the first step must not be blamed on a step of the caller.
		trap 'echo "$title" >"$scratch/$name.title"' EXIT
		[ "$niceness" -eq 0 ] || renice -n "$niceness" -p "$BASHPID" >/dev/null
		export GOTMPDIR=$scratch # The go command leaves its temporary files behind when it is killed.
		"$name"
	) </dev/null >"$scratch/$name.log" 2>&1 &
	job_groups[$name]=$!
	set +m
}

# await_job waits for a job and prints its output. It fails if the job has failed.
await_job() {
	local name=$1 status=0
	[ -n "${job_groups[$name]:-}" ] || return 0
	wait "${job_groups[$name]}" || status=$?
	unset "job_groups[$name]"
	printf '\n##### In the background: %s\n' "$name"
	cat "$scratch/$name.log"
	if [ "$status" -ne 0 ]; then
		title=$name
		[ ! -s "$scratch/$name.title" ] || title=$(<"$scratch/$name.title")
		return "$status"
	fi
	printf '\n##### End of %s\n' "$name"
}

# await_finished_jobs collects the jobs that have exited, so that a failed job stops the run promptly.
await_finished_jobs() {
	local name
	for name in "${!job_groups[@]}"; do
		kill -0 "${job_groups[$name]}" 2>/dev/null || await_job "$name"
	done
}

await_all_jobs() {
	local name start=$SECONDS
	for name in "${!job_groups[@]}"; do
		await_job "$name"
	done
	printf -- '\n--- waited for the background: %ds\n' $((SECONDS - start))
}
