package transport

import (
	"io"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// A server that answers everything but writes is down once, and up when the fault has stayed away for a while.
func TestSessionFaultOnAnOpenCircuit(t *testing.T) {
	var reports []error
	r := statusReporter{report: func(err error) { reports = append(reports, err) }}
	now := time.Now()
	for range 10 {
		r.recordReply(&protocol.Request{Op: protocol.OpAcquire}, &protocol.Reply{Vote: quorum.Unknown, Err: nodeerror.ErrReplica}, now)
		now = now.Add(quietTimeToRecover / 2)
		r.recordAnsweredBatch(now)
	}
	r.recordDown(io.EOF)
	r.recordAnsweredBatch(now.Add(quietTimeToRecover))
	if want := []error{nodeerror.ErrReplica, nil}; !slices.Equal(reports, want) {
		t.Errorf("got %v, want %v", reports, want)
	}
}

func TestProbeBeforeACopyDoesNotEndTheQuarantine(t *testing.T) {
	var reports []error
	r := statusReporter{report: func(err error) { reports = append(reports, err) }}
	granted := protocol.Reply{Vote: quorum.Granted}
	r.recordCheck(nodeerror.ErrNoValidEpoch)

	probe := protocol.Settle{LongLockTTL: time.Hour, LongLockStep: protocol.ProbeBeforeCopy}.Request()
	r.recordReply(&probe, &granted, time.Now())
	if want := []error{nodeerror.ErrDataLost}; !slices.Equal(reports, want) {
		t.Errorf("after the probe: got %v, want %v", reports, want)
	}
	settle := protocol.Settle{}.Request()
	r.recordReply(&settle, &granted, time.Now())
	if want := []error{nodeerror.ErrDataLost, nil}; !slices.Equal(reports, want) {
		t.Errorf("after the catch-up: got %v, want %v", reports, want)
	}
}
