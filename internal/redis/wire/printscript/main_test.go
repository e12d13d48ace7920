package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

var comment = regexp.MustCompile(`--.*`)

// statements returns the lines of Lua code without comments and indentation.
func statements(text string) string {
	var code strings.Builder
	for line := range strings.Lines(comment.ReplaceAllString(text, "")) {
		if statement := strings.TrimSpace(line); statement != "" {
			code.WriteString(statement + "\n")
		}
	}
	return code.String()
}

func TestEveryScriptIsPrintedAsNodesRunIt(t *testing.T) {
	t.Parallel()
	acquireScripts := map[string]bool{}
	for variant, rules := range rulesByVariant {
		scripts := annotatedScripts(&rules)
		var printed []string
		for _, text := range scripts {
			printed = append(printed, statements(text))
		}
		for _, source := range wire.ScriptSources(&rules) {
			require.Equal(t, variant+" has a script that is printed unchanged", slices.Contains(printed, source), true)
		}
		acquireScripts[scripts["acquire"]] = true
	}
	require.Equal(t, "distinct variants", len(acquireScripts), len(rulesByVariant))
}

func TestOutputHasFileNamesAndComments(t *testing.T) {
	t.Parallel()
	text, err := annotatedScript([]string{"acquire"})
	require.NoError(t, err)
	const start = "-- ======== lua/locks/acquire-fast.lua ========\n-- This is the fast path of acquire.lua"
	require.Equal(t, "the output has the header of the fast path", strings.Contains(text, start), true)
}

func TestBadArgumentsListTheChoices(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{nil, {"queue"}, {"acquire", "fast"}, {"acquire", "default", "more"}} {
		_, err := annotatedScript(args)
		listsChoices := err != nil && strings.Contains(err.Error(), "acquire, acquire-all") && strings.Contains(err.Error(), "sentinel")
		require.Equal(t, strings.Join(args, " "), listsChoices, true)
	}
}

func TestReadmeListsEveryScript(t *testing.T) {
	t.Parallel()
	readme, err := os.ReadFile("../lua/README.md")
	require.NoError(t, err)
	rules := rulesByVariant["default"]
	for name := range annotatedScripts(&rules) {
		require.Equal(t, "the README lists "+name, strings.Contains(string(readme), "`"+name+"`"), true)
	}
}
