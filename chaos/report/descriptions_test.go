package report

import (
	"testing"

	"github.com/quorumlock/redlock/chaos/fault"
)

func TestEveryFaultHasADescription(t *testing.T) {
	for _, kind := range fault.Kinds() {
		if describeFault(string(kind)) == "" {
			t.Errorf("%s needs an entry in faultDescriptions", kind)
		}
	}
}
