package address

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/limits"
	"github.com/quorumlock/redlock/internal/test/require"
)

// Split limits its backtracking, because rescanning the text at every comma could take minutes.
func TestSplitGivesUpAfterManyFalseStarts(t *testing.T) {
	list := "a:6380,password=a" + strings.Repeat(",b,ssl=True", 200) + "\nb:6380,password=b"
	if got := len(Split(list)); got != 1 {
		t.Errorf("%d addresses, want one that Parse refuses", got)
	}
	if got := len(Split(strings.Repeat("a:6380,password=a,b,ssl=True\n", 200))); got != 200 {
		t.Errorf("%d addresses, want 200", got)
	}
}

func TestNoNodeIsLostWhereSplitGivesUp(t *testing.T) {
	list := "a:6380" + strings.Repeat(",name=x y,ssl=True", 110) + ",name=z b.example,ssl=True"
	if addresses, _ := ParseList(Split(list)); len(addresses) == 1 {
		t.Error("the second node has become part of an option")
	}
}

func TestOversizedTextIsNotParsed(t *testing.T) {
	list := strings.Repeat("redis://a,", limits.AddressBytes/10+1)
	require.Equal(t, "elements", len(Split(list)), 1)
	_, err := Parse(list)
	require.ErrorContains(t, err, "the address is too long")
}

func TestErrorsOfManySentinelsAreCounted(t *testing.T) {
	var causes []error
	for i := range 100 {
		causes = append(causes, fmt.Errorf("failure %02d", i))
	}
	err := mustParse(t, "redis+sentinel://h/m").explainSentinelErrors(errors.Join(causes...), false)
	require.ErrorContains(t, err, "failure 04; and 95 more")
}
