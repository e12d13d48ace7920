package address

import (
	"strings"
	"testing"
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
