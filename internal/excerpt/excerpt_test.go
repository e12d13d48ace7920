package excerpt

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/quorumlock/redlock/internal/test/require"
)

func TestQuoteTruncatesBetweenCharacters(t *testing.T) {
	start := strings.Repeat("x", maxQuotedBytes-1)
	require.Equal(t, "at the limit", Quote(start+"y"), `"`+start+`y"`)
	require.Equal(t, "above the limit", Quote(start+"yz"), `"`+start+`y"...`)
	require.Equal(t, "character across the limit", Quote(start+"é"), `"`+start+`"...`)
	require.Contains(t, Quote(strings.Repeat("\x80", 1000)), `\x80"...`)
}

func TestLongTextKeepsBothEnds(t *testing.T) {
	longest := strings.Repeat("x", maxHostBytes)
	require.Equal(t, "at the limit", Host(longest), longest)

	host := Host("a" + strings.Repeat("é", 1000) + ":6379")
	require.Equal(t, "ends of "+host, strings.HasPrefix(host, "aé") && strings.HasSuffix(host, "é:6379"), true)
	require.Equal(t, "valid UTF-8", utf8.ValidString(host), true)
	require.Equal(t, "short", len(host) < maxHostBytes+10, true)
}
