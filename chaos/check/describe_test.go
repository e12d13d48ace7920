package check

import (
	"os"
	"regexp"
	"testing"
)

func TestEveryKindHasItsOwnHeadline(t *testing.T) {
	source, err := os.ReadFile("check.go")
	if err != nil {
		t.Fatal(err)
	}
	constants := regexp.MustCompile(`\w Kind = "(.+)"`).FindAllSubmatch(source, -1)
	if len(constants) == 0 {
		t.Fatal("check.go declares no kinds")
	}
	used := map[string]bool{Kind("unknown").Headline(): true}
	for _, constant := range constants {
		kind := Kind(constant[1])
		if used[kind.Headline()] {
			t.Errorf("%q needs its own headline in kindDescriptions", kind)
		}
		used[kind.Headline()] = true
	}
}
