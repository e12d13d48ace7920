package keyspace

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"github.com/quorumlock/redlock/internal/padding"
)

// Namespace is the prefix of every key and channel of one fleet. Fleets with different namespaces can use
// the same servers and share nothing. The default namespace is empty.
type Namespace string

// Qualify returns the name that one of the library's own keys or channels, such as [Epoch] or a [Queue], has in
// the namespace. It is not for the key of a lock, to which [Space.Key] has added the namespace already.
func (n Namespace) Qualify(name string) string { return string(n) + name }

// Pattern returns the glob pattern for the library's own keys and channels in the namespace.
func (n Namespace) Pattern() string { return globEscaper.Replace(string(n)) + LibraryPattern }

// Flag returns the flag that selects the namespace in the redlock command, after a blank and quoted for a shell.
// It is empty for the default namespace. Advice to run a command must include it, or that command would change
// another team's fleet.
func (n Namespace) Flag() string {
	text := string(n)
	flag := shellFlag("namespace", text)
	if strings.ContainsFunc(text, isInvisible) {
		flag = " --namespace=" + escapedForShell(text)
	}
	if padding.Describe(text) != "" {
		return " --verbatim" + flag // The command refuses such a namespace otherwise.
	}
	return flag
}

// PrefixFlag is like [Namespace.Flag], for the flag --prefix.
func PrefixFlag(prefix string) string { return shellFlag("prefix", prefix) }

// NameArgument is like [Namespace.Flag], for the name of a lock as the last argument of a command.
func NameArgument(name string) string {
	if strings.HasPrefix(name, "-") {
		return " -- " + shellWord(name)
	}
	return " " + shellWord(name)
}

func shellFlag(name, value string) string {
	if value == "" {
		return ""
	}
	return " --" + name + "=" + shellWord(value)
}

// shellWord quotes a text, unless a shell takes it literally anyway.
func shellWord(text string) string {
	if plainShellWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

func isInvisible(r rune) bool { return !unicode.IsPrint(r) }

// escapedForShell quotes a text as $'…', in which characters that a terminal would not show can be copied.
func escapedForShell(text string) string {
	var quoted strings.Builder
	for _, b := range []byte(text) {
		if b < ' ' || b > '~' || b == '\'' || b == '\\' {
			fmt.Fprintf(&quoted, `\%03o`, b)
		} else {
			quoted.WriteByte(b)
		}
	}
	return "$'" + quoted.String() + "'"
}

// plainShellWord matches text in which no character has a meaning for a shell.
var plainShellWord = regexp.MustCompile(`^[\w:./@-]+$`)
