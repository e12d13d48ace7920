package execcmd

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// While exec waits for a held lock, it reports the loss of the quorum, and reports the holder again after recovery.
// Only the nodes in the lock's group count.
func TestWaitExplainsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		notices := make(chan string, 10)
		flags := connect.Flags{}
		for _, path := range []string{"/d", "/e", "/f", "/a", "/b", "/c"} {
			flags.Nodes = append(flags.Nodes, "unix://"+path+"?groups=2")
		}
		m := newProgressMonitor(flags.FleetsOf("x")) // The name is in group 1.
		m.notices = notices
		emit := func(kind redlock.EventKind, err error, addrs ...string) {
			for _, addr := range addrs {
				m.onEvent(t.Context(), redlock.Event{Kind: kind, Node: addr, Err: err})
			}
		}
		assertNewNotices := func(want string) {
			t.Helper()
			time.Sleep(3 * firstNoticeDelay)
			var got []string
			for len(notices) > 0 {
				got = append(got, strings.TrimPrefix(<-notices, `waiting for "x": `))
			}
			if strings.Join(got, "\n") != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		emit(redlock.NodeAdded, nil, "/a", "/b", "/c", "/d", "/e", "/f")
		stop := m.startPrintingWaitReasons([]string{"x"}, func() string { return "held by web-3" })
		defer stop()
		assertNewNotices("held by web-3")
		emit(redlock.NodeDown, node.ErrTimeout, "/a", "/d", "/e")
		assertNewNotices("")
		emit(redlock.NodeDown, node.ErrReplica, "/c")
		assertNewNotices("no quorum: 2 of 3 nodes did not vote: node /a: " + errs.TextWithoutPrefix(node.ErrTimeout) +
			"; node /c: " + errs.TextWithoutPrefix(node.ErrReplica))
		emit(redlock.NodeDown, node.ErrTimeout, "/c")
		assertNewNotices("no quorum: 2 of 3 nodes did not vote: nodes /a, /c: " + errs.TextWithoutPrefix(node.ErrTimeout))
		emit(redlock.NodeUp, nil, "/c")
		assertNewNotices("held by web-3")
	})
}

func TestLongListOfNamesIsCounted(t *testing.T) {
	if got := quoteNames(make([]string, MaxSharedNames)); !strings.HasSuffix(got, `"" and 4990 more`) {
		t.Errorf("got %.100s", got)
	}
}

// A quarantine error is still reported for one TTL, even if a later renewal succeeds.
func TestShortRenewalDoesNotHideTheQuarantineThatEndedAJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl = 30 * time.Second
		m := newProgressMonitor(nil)
		m.onEvent(t.Context(), redlock.Event{Kind: redlock.RenewEnded, Err: node.ErrQuarantine})
		time.Sleep(ttl / 2)
		m.onEvent(t.Context(), redlock.Event{Kind: redlock.RenewEnded})
		if err := m.lastRenewalError(ttl); !errors.Is(err, node.ErrQuarantine) {
			t.Errorf("got %v, want the quarantine", err)
		}
		time.Sleep(ttl / 2)
		if err := m.lastRenewalError(ttl); err != nil {
			t.Errorf("a TTL later: got %v, want nil", err)
		}
	})
}
