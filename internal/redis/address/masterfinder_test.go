package address

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/test/require"
)

// hangTimeout is only there to catch a hang.
const hangTimeout = 20 * time.Second

// addressOf returns the address that lists these Sentinels. login ends with an "@", or is empty.
func addressOf(t *testing.T, login string, listed ...*fakeSentinel) *Address {
	var addrs []string
	for _, s := range listed {
		addrs = append(addrs, s.addr)
	}
	a, err := Parse("redis+sentinel://" + login + strings.Join(addrs, ",") + "/m")
	require.Equal(t, "error", err, nil)
	return a
}

// newFinder returns a finder that gives each reply this long.
func newFinder(t *testing.T, a *Address, timeout time.Duration) *masterFinder {
	f := newMasterFinder(&dialer{address: a, options: a.tunedOptions(timeout, timeout)})
	t.Cleanup(f.Close)
	return f
}

// patientFinder returns a finder for which a Sentinel that hangs never times out.
func patientFinder(t *testing.T, listed ...*fakeSentinel) *masterFinder {
	return newFinder(t, addressOf(t, "", listed...), time.Hour)
}

// lookUp returns the host of the master, or the text of the error.
func lookUp(t *testing.T, f *masterFinder) string {
	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
	defer cancel()
	master, err := f.find(ctx)
	if err != nil {
		return err.Error()
	}
	return strings.TrimSuffix(master, ":6379")
}

// lookUpKnowingAll is lookUp after all Sentinels have reported, so that the result does not depend on their speed.
func lookUpKnowingAll(t *testing.T, f *masterFinder) string {
	for range 2 { // The first look-up finds the unlisted Sentinels.
		lookUp(t, f)
		f.questions.Wait()
	}
	return lookUp(t, f)
}

func eventually(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for began := time.Now(); !condition(); time.Sleep(5 * time.Millisecond) {
		if time.Since(began) > hangTimeout {
			t.Fatalf("waited in vain until %s", what)
		}
	}
}

func promote(v *sentinelView) { v.master, v.epoch = "new", 1 }

func cutOff(v *sentinelView) {
	v.peerFlags = []string{"s_down,sentinel", "s_down,sentinel"}
	v.replicaFlags = []string{"s_down,slave", "s_down,slave"}
}

// The Sentinel that leads a failover knows the new master before the others do. It may be the farthest, and unlisted.
func TestHighestEpochWins(t *testing.T) {
	t.Parallel()
	a, b, leader := newFakeGroup(t)
	leader.change(promote)
	leader.change(func(v *sentinelView) { v.delay = 3 * maxWaitForOtherSentinels })
	require.Equal(t, "listed", lookUpKnowingAll(t, patientFinder(t, a, b, leader)), "new")
	require.Equal(t, "unlisted", lookUpKnowingAll(t, patientFinder(t, a)), "new")
}

// A report that comes a moment after the first is waited for, also by a new client.
func TestFirstReportDoesNotDecide(t *testing.T) {
	t.Parallel()
	a, _, leader := newFakeGroup(t)
	leader.change(promote)
	leader.change(func(v *sentinelView) { v.delay = time.Second })
	f := patientFinder(t, a, leader)
	f.waitForOthers = time.Hour
	require.Equal(t, "master", lookUp(t, f), "new")
}

func TestMostSentinelsDecideWithoutEpochs(t *testing.T) {
	t.Parallel()
	a, b, c := newFakeGroup(t)
	for _, s := range []*fakeSentinel{a, b, c} {
		s.change(func(v *sentinelView) { v.refused = []string{"master", "myid", "replicas"} })
	}
	b.change(promote)
	c.change(promote)
	a.change(func(v *sentinelView) { v.delay = maxWaitForOtherSentinels / 5 })
	require.Equal(t, "master", lookUpKnowingAll(t, patientFinder(t, a)), "new")
}

// A Sentinel that hangs delays no look-up for long, and is not asked again meanwhile.
func TestSilentSentinel(t *testing.T) {
	t.Parallel()
	a, _, silent := newFakeGroup(t)
	silent.change(func(v *sentinelView) { v.hangsAt = "master" })
	f := patientFinder(t, silent, a)
	eventually(t, "it is asked", func() bool { return lookUp(t, f) != "old" || silent.accepted.Load() > 0 })
	for range 3 {
		require.Equal(t, "master", lookUp(t, f), "old")
	}
	require.Equal(t, "its connections", silent.accepted.Load(), int64(1))
}

// The last report of a Sentinel that has gone silent does not outvote the others for long. They may have been set up anew.
func TestOldReportIsForgotten(t *testing.T) {
	t.Parallel()
	a, _, silent := newFakeGroup(t)
	silent.change(promote)
	f := patientFinder(t, a, silent)
	require.Equal(t, "master", lookUpKnowingAll(t, f), "new")
	f.questions.Wait()
	silent.change(func(v *sentinelView) { v.hangsAt = "master" })
	f.sentinels[silent.addr].reportedAt = time.Now().Add(-maxReportAge)
	require.Equal(t, "master", lookUp(t, f), "old")
}

// R9: the master of a Sentinel that is cut off may have a successor that votes.
func TestSentinelThatIsCutOff(t *testing.T) {
	t.Parallel()
	const down, disconnected, up = "s_down,slave", "slave,disconnected", "slave"
	for name, c := range map[string]struct {
		peers, replicas []string
		isIgnored       bool
	}{
		"all Sentinels and two replicas":    {[]string{down, down}, []string{down, down, up}, true},
		"the same after its restart":        {[]string{disconnected, disconnected}, []string{disconnected, disconnected}, true},
		"one replica":                       {[]string{down, down}, []string{down, up}, false},
		"pods that have long been replaced": {[]string{down, down, down, up}, []string{down, down, down, up}, false},
		"one Sentinel":                      {[]string{down}, []string{down, down}, false},
	} {
		a, _, _ := newFakeGroup(t)
		a.change(func(v *sentinelView) {
			for len(v.peers) < len(c.peers) {
				v.peers = append(v.peers, newFakeSentinel(t, sentinelView{}))
			}
			v.peerFlags, v.replicaFlags = c.peers, c.replicas
		})
		require.Equal(t, name, lookUp(t, patientFinder(t, a)) == errSentinelCutOff.Error(), c.isIgnored)
	}
}

// A Sentinel that is cut off still leads to the others, for which a look-up waits as long as it takes.
func TestCutOffSentinelNamesTheOthers(t *testing.T) {
	t.Parallel()
	a, b, c := newFakeGroup(t)
	a.change(cutOff)
	for _, s := range []*fakeSentinel{b, c} {
		s.change(promote)
		s.change(func(v *sentinelView) { v.delay = 3 * maxWaitForOtherSentinels })
	}
	f := patientFinder(t, a)
	require.Equal(t, "first", lookUp(t, f), errSentinelCutOff.Error())
	require.Equal(t, "second", lookUp(t, f), "new")
}

func TestCutOffSentinelIsAPassingFault(t *testing.T) {
	t.Parallel()
	a, _, _ := newFakeGroup(t)
	a.change(cutOff)
	client := addressOf(t, "", a).NewClient(hangTimeout)
	defer client.Close()
	_, err := client.Options().Dialer(t.Context(), "tcp", "")
	_, permanent := nodeerror.Explain(err)
	require.Equal(t, err.Error(), !permanent && strings.Contains(err.Error(), "SENTINEL RESET"), true)
}

func TestReportThatBreaksOffDoesNotCount(t *testing.T) {
	t.Parallel()
	a, _, _ := newFakeGroup(t)
	a.change(func(v *sentinelView) { v.hangsAt = "replicas" })
	_, err := newFinder(t, addressOf(t, "", a), time.Second).find(t.Context())
	require.Equal(t, "timed out", isTimeout(err), true)
}

// An unlisted Sentinel stands in for the listed ones, unless its address has gone to a Sentinel of another group.
func TestUnlistedSentinel(t *testing.T) {
	t.Parallel()
	for name, refused := range map[string][]string{"with its ID": nil, "without its ID": {"myid"}} {
		listed, b, c := newFakeGroup(t)
		_, stranger, _ := newFakeGroup(t)
		stranger.firstID = "y"
		b.change(func(v *sentinelView) { v.refused = refused })
		f := patientFinder(t, listed)
		require.Equal(t, name, lookUpKnowingAll(t, f), "old")

		for _, s := range []*fakeSentinel{listed, c} {
			s.change(func(v *sentinelView) { v.refused = []string{"get-master-addr-by-name"} })
		}
		b.change(promote)
		require.Equal(t, name+", alone", lookUpKnowingAll(t, f), "new")

		b.change(func(v *sentinelView) { v.id, v.master, v.peers = "x", "foreign", []*fakeSentinel{stranger} })
		result := lookUpKnowingAll(t, f)
		require.Equal(t, name+": "+result, strings.Contains(result, b.addr+" is no longer a known Sentinel of this deployment"), true)
	}
}

// If the listed name leads to a new group, a client that knew the old one goes where new clients go.
func TestListedSentinelsDecideWhatTheGroupIs(t *testing.T) {
	t.Parallel()
	listed, b, _ := newFakeGroup(t)
	b.change(func(v *sentinelView) { v.epoch = 7 })
	f := patientFinder(t, listed)
	require.Equal(t, "master", lookUpKnowingAll(t, f), "old")
	listed.view.Store(&sentinelView{id: "x", master: "new"})
	require.Equal(t, "master", lookUpKnowingAll(t, f), "new")
	eventually(t, "the old group is left", func() bool { return len(b.connections()) == 0 })
}

func TestLookUpsShareOneConnection(t *testing.T) {
	t.Parallel()
	a, _, _ := newFakeGroup(t)
	f := patientFinder(t, a)
	lookUpKnowingAll(t, f)
	f.questions.Wait()
	require.Equal(t, "connections", a.accepted.Load(), int64(1))

	_ = a.connections()[0].Close()
	lookUp(t, f)
	f.questions.Wait()
	require.Equal(t, "error after a closed connection", f.sentinels[a.addr].err, nil)

	f.sentinels[a.addr].conn.usedAt = time.Now().Add(-maxSentinelIdleTime)
	lookUp(t, f)
	f.questions.Wait()
	require.Equal(t, "connections after a long pause", a.accepted.Load(), int64(3))
}

func TestSentinelWithTwoAddressesIsAskedOnce(t *testing.T) {
	t.Parallel()
	a, b, _ := newFakeGroup(t)
	otherNameOfB := newFakeSentinel(t, *b.view.Load())
	f := patientFinder(t, a, otherNameOfB)
	lookUpKnowingAll(t, f)
	require.Equal(t, "questions at the unlisted address", b.asked.Load(), int64(0))
}

// Close interrupts the login and the questions, and leaves no connection.
func TestCloseHangsUpOnTheSentinels(t *testing.T) {
	t.Parallel()
	a, b, c := newFakeGroup(t)
	b.change(func(v *sentinelView) { v.hangsAt = "ping" })
	c.change(func(v *sentinelView) { v.hangsAt = "master" })
	f := newFinder(t, addressOf(t, "secret@", a, b, c), time.Hour)
	require.Equal(t, "master", lookUp(t, f), "old")
	openCount := func() int { return len(a.connections()) + len(b.connections()) + len(c.connections()) }
	eventually(t, "all are connected", func() bool { return openCount() == 3 })

	go f.Close()
	eventually(t, "all connections are closed", func() bool { return openCount() == 0 })
	require.Equal(t, "after Close", lookUp(t, f), "redis: client is closed")
}

// The client of a command cannot close the connections to the Sentinels later, so its dial does.
func TestDialHangsUpOnTheSentinels(t *testing.T) {
	t.Parallel()
	a, _, _ := newFakeGroup(t)
	a.change(func(v *sentinelView) { v.hangsAt = "master" })
	client := addressOf(t, "", a).NewClient(time.Hour)
	defer client.Close()
	ctx, cancel := context.WithCancel(t.Context())
	dialEnded := make(chan error)
	go func() {
		_, err := client.Options().Dialer(ctx, "tcp", "")
		dialEnded <- err
	}()
	eventually(t, "it is connected", func() bool { return len(a.connections()) == 1 })
	cancel()
	require.Equal(t, "cancelled", errors.Is(<-dialEnded, context.Canceled), true)
	eventually(t, "the connection is closed", func() bool { return len(a.connections()) == 0 })
}

// Sentinels go on naming peers that are gone, or whose certificates do not name their IP addresses. Each try may cost
// a TLS handshake, and sends the password to whoever has the address now.
func TestFailedUnlistedSentinelIsSpared(t *testing.T) {
	t.Parallel()
	listed, failing, other := newFakeGroup(t)
	refuse := func(v *sentinelView) { v.refused = []string{"get-master-addr-by-name"} }
	failing.change(refuse)
	f := patientFinder(t, listed)
	lookUpTimes := func(count int) {
		for range count {
			lookUp(t, f)
			f.questions.Wait()
		}
	}
	lookUpTimes(5)
	require.Equal(t, "connections while the listed one serves", failing.accepted.Load(), int64(1))

	f.sentinels[failing.addr].failedAt = time.Now().Add(-pauseAfterSentinelFault)
	lookUpTimes(2)
	require.Equal(t, "connections after the pause", failing.accepted.Load(), int64(2))

	listed.change(refuse)
	other.change(refuse)
	failing.change(func(v *sentinelView) { v.refused = nil })
	lookUpTimes(1)
	require.Equal(t, "master once it is needed", lookUp(t, f), "old")
}
