package claim_test

import (
	"fmt"
	"testing"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestValuesAndSuffixesDoNotRepeat(t *testing.T) {
	runWithNodes(t, "random", 1, func(f *fixture) {
		firstValue := f.NewValue(false, "")
		require.Equal(f, "equal values", f.NewValue(false, "") == firstValue, false)
		firstSuffix := claim.NewSuffix()
		require.Equal(f, "equal suffixes", claim.NewSuffix() == firstSuffix, false)
	})
}

func TestValueShowsItsKindAndItsMeta(t *testing.T) {
	runWithNodes(t, "all kinds", 1, func(f *fixture) {
		// kindOf reports whether the value looks like a writer's, and whether it looks like a reader's.
		kindOf := func(value string) string {
			return fmt.Sprint(protocol.LooksLikeValue(value), claim.LooksLikeReaderValue(value))
		}
		for _, meta := range []string{"", "host:1"} {
			writer := f.NewValue(false, meta)
			reader := f.NewValue(true, meta)
			require.Equal(f, "a writer's value", kindOf(writer), "true false")
			require.Equal(f, "a reader's value", kindOf(reader), "false true")
			require.Equal(f, "another library's value", kindOf("x"+reader), "false false")
			require.Equal(f, "meta", claim.MetaOf(reader), meta)
			require.Equal(f, "ends with the separator", writer[len(writer)-1] == ':', false)
		}
	})
}

func TestMetaIsReadOnlyFromValuesOfThisLibrary(t *testing.T) {
	const (
		id     = "Zm9v-mFy_z0"
		random = "q83vEjRWeJCrze8SNFZ4kKvN7xI"
		uuid   = "3f2504e0-4f89-11d3-9a0c-0305e82c3301"
		writer = id + random + ":web-1:80"
	)
	for value, want := range map[string]string{
		writer:                               "web-1:80",
		id + "~" + random + ":web-1":         "web-1",
		id + random + ":" + uuid:             uuid,
		"c_" + uuid + ":data":                "",
		id + random + ":two\nlines":          "two\nlines",
		claim.DowngradedValue(writer):        "web-1:80",
		claim.PlaceholderValue(writer):       "web-1:80, ended",
		id + random:                          "",
		`{"total":99}`:                       "",
		"alice:secret":                       "",
		protocol.ReadersMarker + ":shop":     "",
		protocol.BarrierMarker:               "",
		id + random[1:] + ":too short":       "",
		id + random + "x:too long":           "",
		"first line\n" + writer:              "",
		`{"` + id + random[3:] + `":"data"}`: "",
	} {
		require.Equal(t, value, claim.MetaOf(value), want)
	}
}
