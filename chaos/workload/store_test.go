package workload

import (
	"fmt"
	"testing"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/redlocktest"
)

// A store that checks tokens must reject an older token, even if it has fewer digits or differs by only one in 2^60.
// A store that does not check tokens accepts every access.
//
// A record without a Kind is a read. The expected string has one entry per access: either the error "stale token", or
// the stored value and the sequence number of the access, separated by a comma.
func TestStoresCheckFencingTokens(t *testing.T) {
	const token = 1 << 60
	for checks, want := range map[bool]string{true: "[0,1 7,2 stale token stale token 7,3]", false: "[0,1 7,2 8,3 8,4 8,5]"} {
		for _, s := range []Store{&Memory{Checks: checks}, Redis{redlocktest.New(t, 1).Clients()[0], checks}} {
			var got []any
			for _, r := range []history.Record{
				{Token: 9}, {Kind: history.Write, Token: token + 1, Value: 7}, {Kind: history.Write, Token: token, Value: 8},
				{Token: 9}, {Token: token + 1},
			} {
				if err := s.Access(t.Context(), &r); err != nil {
					got = append(got, err)
				} else {
					got = append(got, fmt.Sprint(r.Value, ",", r.Order))
				}
			}
			if fmt.Sprint(got) != want {
				t.Errorf("%T: got %v, want %v", s, got, want)
			}
		}
	}
}
