package docs_test

import (
	"strings"
	"testing"
)

// A block that is marked golang instead of go does not build by itself, so it must be an excerpt of tested code.
func TestExcerptsAreTested(t *testing.T) {
	withoutTabs := strings.NewReplacer("\t", "").Replace
	var tested strings.Builder
	otherFiles := []string{"examples/schedulers/recipes.go", "internal/test/programs/fencing/excerpts_test.go"}
	for _, file := range append(mustGlob(t, "redlock/example_*_test.go"), otherFiles...) {
		tested.WriteString(withoutTabs(mustReadFile(t, file)))
	}
	for _, b := range mustFindCodeBlocks(t, "golang") {
		if !strings.Contains(tested.String(), withoutTabs(b.text)) {
			t.Errorf("%s: no example has this code:\n%s", b.position, b.text)
		}
	}
}

// systemd expands "%" in a unit, so it drops an address with a percent-encoded password and prints it in the journal.
func TestSystemdUnitsContainNoAddresses(t *testing.T) {
	for _, unit := range mustFindCodeBlocks(t, "ini") {
		if strings.Contains(unit.text, "[Service]") && strings.Contains(unit.text, "redis://") {
			t.Errorf("%s: the unit must read its addresses from an EnvironmentFile", unit.position)
		}
	}
}
