package longlocks

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/fleetmodel"
)

const none = fleetmodel.None

// A slow case runs only with REDLOCK_TEST_LONG=1.
const quick, slow = false, true

// noViolation is the expected result for a safe model.
const noViolation = ""

// checkModel searches a model and expects the given violation. A safe model must also reach all of wantGoals.
func checkModel[S any](t *testing.T, isSlow bool, model fleetmodel.Model[S], wantViolation string, wantGoals uint) {
	t.Helper()
	if isSlow && os.Getenv("REDLOCK_TEST_LONG") == "" {
		t.Skip("only with REDLOCK_TEST_LONG=1")
	}
	result := fleetmodel.Search(model)
	t.Logf("%d states\n%s", result.States, strings.Join(result.Trace, "\n"))
	switch {
	case result.Violation != wantViolation:
		t.Errorf("found the violation %q, want %q", result.Violation, wantViolation)
	case wantViolation != noViolation:
	case !result.Complete:
		t.Error("the search reached the state limit")
	case result.Goals&wantGoals != wantGoals:
		t.Errorf("reached the goals %b, want %b", result.Goals, wantGoals)
	}
}

// A stepper generates the successors of a state. Each model embeds a stepper.
type stepper[S any] struct {
	from  *S
	next  S
	visit func(fleetmodel.Step, *S)
}

// begin prepares for the steps from a state.
func (st *stepper[S]) begin(from *S, visit func(fleetmodel.Step, *S)) {
	st.from = from
	st.visit = visit
}

// step visits a copy of the current state to which change was applied.
func (st *stepper[S]) step(action string, client, node int, change func(*S)) {
	st.next = *st.from
	change(&st.next)
	st.visit(fleetmodel.Step{Action: action, Client: client, Node: node}, &st.next)
}

// describe returns the line of a trace. It shows the node of the step as it is afterwards.
func describe[Node any](step fleetmodel.Step, nodes []Node, format func(*Node) string) string {
	line := step.Action
	if step.Client != none {
		line = fmt.Sprintf("client %d %s", step.Client, line)
	}
	if step.Node == none {
		return line
	}
	return fmt.Sprintf("%c: %s (%s)", 'A'+step.Node, line, format(&nodes[step.Node]))
}

// count returns how many nodes match.
func count[Node any](nodes []Node, matches func(*Node) bool) (sum int) {
	for i := range nodes {
		if matches(&nodes[i]) {
			sum++
		}
	}
	return sum
}
