#!/usr/bin/env bash
# Measures the memory and time that judge needs for a long history of one lock. It requires GNU time.
#
#   judge/measure.sh ACQUISITIONS WAIT
#
# A call begins every 10 ns and waits for WAIT ns, so a WAIT of 80 means eight waiters.
set -euo pipefail
cd "$(dirname "$0")"

if [ $# -ne 2 ]; then
	echo "usage: $0 ACQUISITIONS WAIT" >&2
	exit 2
fi
directory=$(mktemp -d)
trap 'rm -r "$directory"' EXIT
go build -o "$directory/judge" .

awk -v count="$1" -v wait="$2" 'BEGIN {
	print "{\"version\":1,\"tokens\":true}"
	hold = "{\"kind\":\"hold\",\"name\":\"a\",\"how\":\"released\",\"call\":%d,\"return\":%d,\"end\":%d,\"token\":%d}\n"
	for (i = 1; i <= count; i++) printf hold, 10*i, 10*i+wait, 10*i+wait+5, i
	print "{\"kind\":\"final\"}"
}' | env time -f '%M KB, %U s of CPU time' "$directory/judge"
