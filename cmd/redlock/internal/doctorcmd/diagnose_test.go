package doctorcmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// TestFindings runs testdata/findings.txt. The comment at the top of that file explains its format.
func TestFindings(t *testing.T) {
	sessions, err := clitest.ParseScript(clitest.ReadFile("testdata/findings.txt"))
	require.NoError(t, err)
	for _, session := range sessions {
		for _, step := range session.Steps {
			words, err := clitest.SplitWords(step.Command)
			if err != nil || len(words) < 2 || words[0] != "diagnose" {
				t.Fatalf("$ %s\nwant: diagnose NODES [FIELD=VALUE…]; error: %v", step.Command, err)
			}
			size, err := strconv.Atoi(words[1])
			require.NoError(t, err)
			if got := diagnoseFakeFleet(t, size, words[2:]); !clitest.Matches(step.Want, got) {
				t.Errorf("$ %s\n%s\nwant:\n%s", step.Command, got, step.Want)
			}
		}
	}
}

// diagnoseFakeFleet returns the findings and the verdict for a fleet that is healthy except for the given changes.
func diagnoseFakeFleet(t *testing.T, size int, changes []string) (text string) {
	report := &fleetReport{nodeTimeout: connect.LockTimeout}
	for i := range size {
		report.Nodes = append(report.Nodes, healthyNode(i+1, size))
	}
	for _, change := range changes {
		path, value, isAssignment := strings.Cut(change, "=")
		if !isAssignment {
			t.Fatalf("%q is not FIELD=VALUE", change)
		}
		nodeDigits, field, isNodeField := strings.Cut(path, ".")
		if !isNodeField {
			setField(t, report, path, value)
			continue
		}
		for _, digit := range nodeDigits {
			setField(t, report.Nodes[digit-'1'], field, value)
		}
	}
	report.diagnose()
	if report.Verdict.isHealthy() && report.hasFinding(problem) {
		t.Errorf("%s: healthy, with a problem", changes)
	}
	for _, f := range report.Findings {
		text += fmt.Sprintln(f.Severity, f.Nodes, f.Text)
	}
	return fmt.Sprintf("%s%s: %s\n", text, report.Verdict, report.Summary)
}

// healthyNode returns the probe results of a healthy node.
func healthyNode(number, fleetSize int) *nodeReport {
	layout := protocol.Layout{N: fleetSize, Groups: 1}
	return &nodeReport{
		Addr:           fmt.Sprintf("n%d:6379", number),
		Reachable:      true,
		Server:         "Redis",
		Version:        "7.0.15",
		Mode:           "standalone",
		User:           "default",
		Role:           "master",
		RunID:          fmt.Sprintf("run%d", number),
		EvictionPolicy: "noeviction",
		RTT:            display.Millis(time.Millisecond),
		ClockError:     display.Millis(2 * time.Millisecond),
		Epoch:          &epochReport{MaxTTL: display.Millis(10 * time.Second), FleetSize: fleetSize, Current: true, CaughtUp: true, layout: layout},
		Persistence:    persistenceReport{AOF: new(false), saveSettingKnown: true},
		layout:         layout,
		network:        "tcp",
		clockMeasured:  true,
	}
}

// setVote makes a node abstain for one of the reasons in check-vote.lua, and updates its epoch to match.
func setVote(t *testing.T, n *nodeReport, reason string) {
	switch reason {
	case "new":
		n.vote.Abstention = nodeerror.ErrNoValidEpoch
		n.Epoch.Current = false
	case "config":
		n.vote.Abstention = nodeerror.ErrLayout
	case "quarantine":
		n.vote.Abstention = nodeerror.QuarantineAfterDataLoss(time.Second)
		n.Epoch.CaughtUp = false
	case "alone":
		n.vote.Abstention = nodeerror.ErrNoReplica
	case "behind":
		n.vote.Abstention = nodeerror.ErrCatchingUp
		n.Epoch.CaughtUp = false
	default:
		t.Fatalf("there is no abstention %s", reason)
	}
}

// setField sets the field with the given dotted path to a string, an error, a duration or a JSON value.
// The special path INFO has a node parse the value as its reply to INFO, and VOTE has it abstain.
func setField(t *testing.T, target any, path, value string) {
	if path == "INFO" {
		target.(*nodeReport).applyInfo(value)
		return
	}
	if path == "VOTE" {
		setVote(t, target.(*nodeReport), value)
		return
	}
	for name := range strings.SplitSeq(path, ".") {
		field := reflect.Indirect(reflect.ValueOf(target).Elem()).FieldByName(name)
		if !field.IsValid() {
			t.Fatalf("there is no field %s", path)
		}
		target = reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Interface() // This also reaches unexported fields.
	}
	if d, err := time.ParseDuration(value); err == nil {
		value = fmt.Sprint(int64(d))
	}
	switch field := target.(type) {
	case *string:
		*field = value
	case *error:
		*field = errors.New(value)
	case *[]error:
		*field = []error{errors.New(value)}
	default:
		require.NoError(t, json.Unmarshal([]byte(value), target))
	}
}
