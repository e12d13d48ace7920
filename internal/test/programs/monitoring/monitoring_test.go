// Package monitoring_test checks that everything an operator looks at tells the same story about a node: redlock doctor,
// the events, the log, the Prometheus metrics and Ready.
package monitoring_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	// timeLimit covers the longest quarantine of any row, even on a busy machine.
	timeLimit = 90 * time.Second
	// nodeTimeout keeps a busy machine from looking like a fault.
	nodeTimeout = 2 * time.Second
	// idleTime is long enough for several periodic checks, any of which might wrongly report a recovery.
	idleTime = 3 * time.Second
)

func TestSignalsAgreeWithDoctor(t *testing.T) {
	redlocktest.RequireServer(t)
	command := buildCommand(t)
	// The rows mostly wait, so all of them run at once, regardless of the number of CPUs.
	var rows sync.WaitGroup
	for name, reason := range reasons {
		rows.Go(func() {
			t.Run(name, func(t *testing.T) { reason.check(t, command) })
		})
	}
	rows.Wait()
}

func buildCommand(t *testing.T) (path string) {
	path = filepath.Join(t.TempDir(), "redlock")
	build := exec.Command("go", "-C", "../../../..", "build", "-o", path, "./cmd/redlock")
	build.Env = append(build.Environ(), "GOWORK=off")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	return path
}

func (r reason) check(t *testing.T, command string) {
	d := r.deploy(t)
	d.command = command
	if r.event == "" {
		r.checkRefusalToOpen(t, d)
		return
	}
	app := d.startApplication(t)
	if r.fail != nil {
		require.EventuallyNoError(t, timeLimit, app.useLock)
		require.NoError(t, app.reports(redlock.NodeUp, ""))
		r.fail(d)
	}

	require.EventuallyNoError(t, timeLimit, func() error {
		_ = app.useLock() // Some faults are visible only to lock requests.
		return app.reports(r.event, r.cause)
	})
	if !r.endsByItself {
		_ = app.ready() // A readiness probe must not clear the fault.
		time.Sleep(idleTime)
	}
	require.ErrorContains(t, app.ready(), r.causeInReady())
	require.NoError(t, app.reports(r.event, r.cause))
	require.EventuallyNoError(t, timeLimit, func() error { return d.doctorFinds(r.finding) })

	if r.repair != nil {
		r.repair(d)
	} else if !r.endsByItself {
		return
	}
	// The application stays idle, and must notice the recovery all the same.
	require.EventuallyNoError(t, timeLimit, func() error { return app.reports(redlock.NodeUp, "") })
	require.EventuallyNoError(t, timeLimit, app.ready)
	require.EventuallyNoError(t, timeLimit, d.doctorSaysNodeVotes)
}

// checkRefusalToOpen checks a mistake in the configuration, which no Locker gets far enough to report as an event.
func (r reason) checkRefusalToOpen(t *testing.T, d *deployment) {
	locker, err := redlock.Open(d.urls, redlock.WithNodeTimeout(nodeTimeout))
	if err == nil {
		_ = locker.Close()
	}
	require.ErrorContains(t, err, r.cause)
	require.NoError(t, d.doctorFinds(r.finding))
}

// doctorFinds returns an error unless doctor says that a node does not vote, and has a finding that contains the text.
func (d *deployment) doctorFinds(text string) error {
	report, err := d.runDoctor()
	if err != nil {
		return err
	}
	if report.allNodesVote() {
		return fmt.Errorf("doctor says that all nodes vote: %+v", report)
	}
	for _, finding := range report.Findings {
		if strings.Contains(finding.Text, text) {
			return nil
		}
	}
	return fmt.Errorf("doctor has no finding with %q: %+v", text, report)
}

func (d *deployment) doctorSaysNodeVotes() error {
	report, err := d.runDoctor()
	if err == nil && !report.allNodesVote() {
		err = fmt.Errorf("doctor says that a node does not vote: %+v", report)
	}
	return err
}
