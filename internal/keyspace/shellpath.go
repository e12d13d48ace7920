package keyspace

import "strings"

// ShellPath quotes the path of a file as an argument of the redlock command, so that it can be pasted into a shell.
func ShellPath(path string) string {
	if strings.HasPrefix(path, "-") {
		path = "./" + path // The command would otherwise parse it as a flag.
	}
	if strings.ContainsFunc(path, isInvisible) {
		return escapedForShell(path)
	}
	return shellWord(path)
}
