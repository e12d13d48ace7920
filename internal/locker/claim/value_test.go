package claim_test

import (
	"fmt"
	"testing"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/protocol"
)

func TestValuesAndSuffixesDoNotRepeat(t *testing.T) {
	play(t, "random", 1, func(f *fixture) {
		firstValue := f.NewValue(false, "")
		f.want("equal values", f.NewValue(false, "") == firstValue, "false")
		firstSuffix := claim.NewSuffix()
		f.want("equal suffixes", claim.NewSuffix() == firstSuffix, "false")
	})
}

func TestValueShowsItsKindAndItsMeta(t *testing.T) {
	play(t, "all kinds", 1, func(f *fixture) {
		kindOf := func(value string) string {
			return fmt.Sprint(protocol.LooksLikeValue(value), claim.LooksLikeReaderValue(value))
		}
		for _, meta := range []string{"", "host:1"} {
			writer := f.NewValue(false, meta)
			reader := f.NewValue(true, meta)
			f.want("a writer looks like a writer and a reader", kindOf(writer), "true false")
			f.want("a reader looks like a writer and a reader", kindOf(reader), "false true")
			f.want("another library's value looks like them", kindOf("x"+reader), "false false")
			f.want("meta", claim.MetaOf(reader), meta)
			f.want("ends with the separator", writer[len(writer)-1] == ':', "false")
		}
	})
}
