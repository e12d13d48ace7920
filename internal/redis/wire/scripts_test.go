package wire

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// Key names are defined only in package keyspace, and reach the scripts through placeholders.
func TestScriptsHardCodeNoKeyName(t *testing.T) {
	t.Parallel()
	for _, file := range mustReadLuaFiles(t) {
		require.Equal(t, file.path+" hard-codes a key name", strings.Contains(file.text, "'redlock:"), false)
		code := loadLuaFiles(file.name)
		require.Equal(t, file.path+" has an unknown placeholder", strings.Contains(code, "${"), false)
	}
}

// A key or channel that a script builds without the namespace would belong to another team.
func TestScriptsQualifyEveryName(t *testing.T) {
	t.Parallel()
	namePlaceholder := regexp.MustCompile(`(namespace \.\. ')?\$\{\w+_(key|prefix)\}`)
	for _, file := range mustReadLuaFiles(t) {
		for _, use := range namePlaceholder.FindAllString(file.text, -1) {
			require.Equal(t, file.path+" qualifies "+use, strings.HasPrefix(use, "namespace"), true)
		}
	}
}

// withoutNamespace removes plain text, so it would damage an expression such as "old_namespace .. key".
func TestWithoutNamespaceDamagesNoIdentifier(t *testing.T) {
	t.Parallel()
	longerIdentifier := regexp.MustCompile(`[\w.]namespace \.\. `)
	for _, file := range mustReadLuaFiles(t) {
		require.Equal(t, "identifier in "+file.path, longerIdentifier.FindString(loadLuaFile(file.name)), "")
	}
}

// Every key of every command must be in the namespace, and ParseCommand must recover that namespace.
func TestCommandsStayInTheirNamespace(t *testing.T) {
	t.Parallel()
	for op := range protocol.Op(protocol.OpCount) {
		if IsInfo(op) {
			continue
		}
		for _, rules := range []protocol.Rules{{Guard: true, Namespace: "shop:"}, {Guard: true, Namespace: "shop:", Witness: true}} {
			req := protocol.Request{Op: op, Key: "shop:k", Value: "v", All: []protocol.Entry{{Key: "shop:k", Value: "v"}}}
			words := encode(rules, []protocol.Request{req}, false)
			for _, key := range words[headerWordCount:][:words[headerWordCount-1].(int)] {
				require.Equal(t, fmt.Sprint(op, ": ", key, " is in the namespace"), strings.HasPrefix(key.(string), "shop:"), true)
			}
			command, ok := ParseCommand(words)
			require.Equal(t, fmt.Sprint(op), ok && command.Rules.Namespace == "shop:", true)
		}
	}
}
