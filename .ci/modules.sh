# This file finds the modules of the repository and runs the go command in them.

# modules prints the directory of each module, the root first. Like the go command, it leaves
# out testdata and directories whose name begins with a dot or an underscore.
modules() {
	find . -mindepth 1 \( -name testdata -o -name '[._]*' \) -prune -o -name go.mod -exec dirname {} \; | LC_ALL=C sort
}

# without prints the lines of its input that are not among its arguments.
without() { grep -vxF -f <(printf '%s\n' "$@"); }

add_ons() { modules | without .; }

# tidy_modules carries a dependency update into the modules that use the updated module through a replace directive.
tidy_modules() {
	local module
	for module in $(modules); do
		step "$module: go mod tidy" env GOWORK=off go -C "$module" mod tidy
	done
}

# workspace_of prints the value of GOWORK for a directory. Only an add-on module has a workspace.
workspace_of() {
	local workspace=$scratch/workspaces/$1/go.work
	if [ -e "$workspace" ]; then
		echo "$workspace"
	else
		echo off
	fi
}

# make_workspaces puts each add-on module into a workspace with the library. The build cache is keyed by module version,
# so the library would otherwise be compiled and analysed again for each version that a go.mod requires.
make_workspaces() {
	local module
	for module in $(add_ons); do
		go -C "$module" list -deps -test ./... >/dev/null # A workspace would hide missing go.mod or go.sum entries.
		mkdir -p "$scratch/workspaces/$module"
		GOWORK=$scratch/workspaces/$module/go.work go work init "$PWD" "$PWD/$module"
	done
}

# go_in runs the go command in a directory.
go_in() { GOWORK=$(workspace_of "$1") go -C "$1" "${@:2}"; }

# with_more_memory runs a command with less frequent garbage collection, trading memory for speed.
with_more_memory() { GOGC=300 GOMEMLIMIT=4GiB "$@"; }

# compile compiles packages and their tests, and links nothing. Its arguments are a directory, build flags and packages.
compile() { with_more_memory go_in "$1" list -export -test "${@:2}" >/dev/null; }
