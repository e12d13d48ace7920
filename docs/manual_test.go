package docs_test

import (
	"slices"
	"strings"
	"testing"
)

// A block that is marked golang instead of go does not build by itself, so it must be an excerpt of tested code.
func TestExcerptsAreTested(t *testing.T) {
	withoutTabs := strings.NewReplacer("\t", "").Replace
	var tested strings.Builder
	for _, file := range append(glob(t, "redlock/example_*_test.go"), "examples/schedulers/recipes.go") {
		tested.WriteString(withoutTabs(read(t, file)))
	}
	for _, b := range blocks(t, "golang") {
		if !strings.Contains(tested.String(), withoutTabs(b.text)) {
			t.Errorf("%s: no example has this code:\n%s", b.at, b.text)
		}
	}
}

// A long manual puts readers off, so whoever adds to it must also cut.
func TestManualStaysShort(t *testing.T) {
	for _, part := range []struct {
		files    []string
		maxWords int
	}{
		{slices.Concat(glob(t, "README.md"), glob(t, "docs/*.md")), 19_000},
		{glob(t, "docs/upgrading.md"), 1_000},
	} {
		words := 0
		for _, file := range part.files {
			words += len(strings.Fields(read(t, file)))
		}
		if words > part.maxWords {
			t.Errorf("%v: %d words, want at most %d", part.files, words, part.maxWords)
		}
	}
}
