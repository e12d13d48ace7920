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

// hangTimeout is a generous limit that only detects hangs.
const hangTimeout = 20 * time.Second

// mustSentinelAddress returns an address that lists the given Sentinels. login is empty or ends with "@". In these
// tests, a "listed" Sentinel appears in the address, and an "unlisted" one is discovered through its peers.
func mustSentinelAddress(t *testing.T, login string, listed ...*fakeSentinel) *Address {
	var addrs []string
	for _, s := range listed {
		addrs = append(addrs, s.addr)
	}
	a, err := Parse("redis+sentinel://" + login + strings.Join(addrs, ",") + "/m")
	require.NoError(t, err)
	return a
}

// newFinder returns a finder that waits up to timeout for each reply.
func newFinder(t *testing.T, a *Address, timeout time.Duration) *masterFinder {
	finder := newMasterFinder(&dialer{address: a, options: a.tunedOptions(timeout, timeout)})
	t.Cleanup(finder.Close)
	return finder
}

// newFinderWithoutTimeout returns a finder whose queries do not time out during a test.
func newFinderWithoutTimeout(t *testing.T, listed ...*fakeSentinel) *masterFinder {
	return newFinder(t, mustSentinelAddress(t, "", listed...), time.Hour)
}

// findMaster returns the master's host, or the error message.
func findMaster(t *testing.T, finder *masterFinder) string {
	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
	defer cancel()
	master, err := finder.find(ctx)
	if err != nil {
		return err.Error()
	}
	return strings.TrimSuffix(master, ":6379")
}

// findMasterAfterAllReports calls findMaster after all Sentinels have reported, so that the result does not depend on
// their speed.
func findMasterAfterAllReports(t *testing.T, finder *masterFinder) string {
	for range 2 { // The first lookup finds the unlisted Sentinels.
		findMaster(t, finder)
		finder.questions.Wait()
	}
	return findMaster(t, finder)
}

func reportNewMaster(v *sentinelView) {
	v.master = "new"
	v.epoch = 1
}

// reportPartition makes a Sentinel report both of its peers and two replicas as down.
func reportPartition(v *sentinelView) {
	v.peerFlags = []string{"s_down,sentinel", "s_down,sentinel"}
	v.replicaFlags = []string{"s_down,slave", "s_down,slave"}
}

// The Sentinel that leads a failover knows the new master first. Its report must win even if that Sentinel is the
// slowest and is not listed in the address.
func TestHighestEpochWins(t *testing.T) {
	t.Parallel()
	a, b, leader := startThreeSentinels(t)
	leader.update(reportNewMaster)
	leader.update(func(v *sentinelView) { v.delay = 3 * maxWaitForOtherSentinels })
	require.Equal(t, "listed", findMasterAfterAllReports(t, newFinderWithoutTimeout(t, a, b, leader)), "new")
	require.Equal(t, "unlisted", findMasterAfterAllReports(t, newFinderWithoutTimeout(t, a)), "new")
}

// Even on its first lookup, a finder waits for reports that arrive shortly after the first one.
func TestFirstReportDoesNotDecide(t *testing.T) {
	t.Parallel()
	a, _, leader := startThreeSentinels(t)
	leader.update(reportNewMaster)
	leader.update(func(v *sentinelView) { v.delay = time.Second })
	finder := newFinderWithoutTimeout(t, a, leader)
	finder.waitForOthers = time.Hour
	require.Equal(t, "master", findMaster(t, finder), "new")
}

// SENTINEL MASTER is denied, so the finder cannot compare configuration epochs. Sentinels b and c report "new", and
// outvote the only listed Sentinel, which still reports "old".
func TestMajorityOfSentinelsDecidesWithoutEpochs(t *testing.T) {
	t.Parallel()
	a, b, c := startThreeSentinels(t)
	for _, s := range []*fakeSentinel{a, b, c} {
		s.update(func(v *sentinelView) { v.deniedCommands = []string{"master", "myid", "replicas"} })
	}
	b.update(reportNewMaster)
	c.update(reportNewMaster)
	a.update(func(v *sentinelView) { v.delay = maxWaitForOtherSentinels / 5 })
	require.Equal(t, "master", findMasterAfterAllReports(t, newFinderWithoutTimeout(t, a)), "new")
}

// An unresponsive Sentinel does not block lookups, and is not queried again while its first query is pending.
func TestUnresponsiveSentinel(t *testing.T) {
	t.Parallel()
	a, _, unresponsive := startThreeSentinels(t)
	unresponsive.update(func(v *sentinelView) { v.hangsAt = "master" })
	finder := newFinderWithoutTimeout(t, unresponsive, a)
	require.Eventually(t, hangTimeout, "the unresponsive Sentinel is contacted", func() bool { return findMaster(t, finder) != "old" || unresponsive.accepted.Load() > 0 })
	for range 3 {
		require.Equal(t, "master", findMaster(t, finder), "old")
	}
	require.Equal(t, "connections to the unresponsive Sentinel", unresponsive.accepted.Load(), int64(1))
}

// The last report of an unresponsive Sentinel expires despite its higher epoch, because the other Sentinels may have
// been rebuilt in the meantime.
func TestOldReportIsForgotten(t *testing.T) {
	t.Parallel()
	a, _, unresponsive := startThreeSentinels(t)
	unresponsive.update(reportNewMaster)
	finder := newFinderWithoutTimeout(t, a, unresponsive)
	require.Equal(t, "master", findMasterAfterAllReports(t, finder), "new")
	finder.questions.Wait()
	unresponsive.update(func(v *sentinelView) { v.hangsAt = "master" })
	finder.sentinels[unresponsive.addr].reportedAt = time.Now().Add(-maxReportAge)
	require.Equal(t, "master", findMaster(t, finder), "old")
}

// A partitioned Sentinel is ignored, because its master may have been replaced by one that already votes (R9). Each row
// lists the flags that the Sentinel reports for its peers and for the replicas.
func TestPartitionedSentinelIsIgnored(t *testing.T) {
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
		a, _, _ := startThreeSentinels(t)
		a.update(func(v *sentinelView) {
			for len(v.peers) < len(c.peers) {
				v.peers = append(v.peers, newFakeSentinel(t, sentinelView{}))
			}
			v.peerFlags, v.replicaFlags = c.peers, c.replicas
		})
		require.Equal(t, name, findMaster(t, newFinderWithoutTimeout(t, a)) == errSentinelCutOff.Error(), c.isIgnored)
	}
}

// The finder still discovers peers through a partitioned Sentinel, and the next lookup waits for them even if they are
// slow.
func TestPeersAreDiscoveredThroughAPartitionedSentinel(t *testing.T) {
	t.Parallel()
	a, b, c := startThreeSentinels(t)
	a.update(reportPartition)
	for _, s := range []*fakeSentinel{b, c} {
		s.update(reportNewMaster)
		s.update(func(v *sentinelView) { v.delay = 3 * maxWaitForOtherSentinels })
	}
	finder := newFinderWithoutTimeout(t, a)
	require.Equal(t, "first", findMaster(t, finder), errSentinelCutOff.Error())
	require.Equal(t, "second", findMaster(t, finder), "new")
}

func TestPartitionedSentinelIsATransientError(t *testing.T) {
	t.Parallel()
	a, _, _ := startThreeSentinels(t)
	a.update(reportPartition)
	client := mustSentinelAddress(t, "", a).NewClient(hangTimeout)
	defer client.Close()
	_, err := client.Options().Dialer(t.Context(), "tcp", "")
	_, permanent := nodeerror.Explain(err)
	require.Equal(t, err.Error(), !permanent && strings.Contains(err.Error(), "SENTINEL RESET"), true)
}

func TestIncompleteReportIsIgnored(t *testing.T) {
	t.Parallel()
	a, _, _ := startThreeSentinels(t)
	a.update(func(v *sentinelView) { v.hangsAt = "replicas" })
	_, err := newFinder(t, mustSentinelAddress(t, "", a), time.Second).find(t.Context())
	require.Equal(t, "timed out", isTimeout(err), true)
}

// A discovered Sentinel is used when the others fail, unless its address now belongs to another deployment.
func TestUnlistedSentinel(t *testing.T) {
	t.Parallel()
	for name, refused := range map[string][]string{"with its ID": nil, "without its ID": {"myid"}} {
		listed, b, c := startThreeSentinels(t)
		_, stranger, _ := startThreeSentinels(t)
		stranger.advertisedID = "y"
		b.update(func(v *sentinelView) { v.deniedCommands = refused })
		finder := newFinderWithoutTimeout(t, listed)
		require.Equal(t, name, findMasterAfterAllReports(t, finder), "old")

		for _, s := range []*fakeSentinel{listed, c} {
			s.update(func(v *sentinelView) { v.deniedCommands = []string{"get-master-addr-by-name"} })
		}
		b.update(reportNewMaster)
		require.Equal(t, name+", alone", findMasterAfterAllReports(t, finder), "new")

		b.update(func(v *sentinelView) {
			v.id = "x"
			v.master = "foreign"
			v.peers = []*fakeSentinel{stranger}
		})
		result := findMasterAfterAllReports(t, finder)
		require.Equal(t, name+": "+result, strings.Contains(result, b.addr+" is no longer a known Sentinel of this deployment"), true)
	}
}

// If the listed address now belongs to a new deployment, an existing client must switch to it, so that it agrees with
// new clients.
func TestListedSentinelsDetermineTheDeployment(t *testing.T) {
	t.Parallel()
	listed, b, _ := startThreeSentinels(t)
	b.update(func(v *sentinelView) { v.epoch = 7 })
	finder := newFinderWithoutTimeout(t, listed)
	require.Equal(t, "master", findMasterAfterAllReports(t, finder), "old")
	listed.view.Store(&sentinelView{id: "x", master: "new"})
	require.Equal(t, "master", findMasterAfterAllReports(t, finder), "new")
	require.Eventually(t, hangTimeout, "the old deployment is disconnected", func() bool { return len(b.connections()) == 0 })
}

// Repeated lookups reuse the connection to a Sentinel. The finder reconnects once after the Sentinel has closed it, and
// once after it has been idle for too long.
func TestLookupsShareOneConnection(t *testing.T) {
	t.Parallel()
	a, _, _ := startThreeSentinels(t)
	finder := newFinderWithoutTimeout(t, a)
	findMasterAfterAllReports(t, finder)
	finder.questions.Wait()
	require.Equal(t, "connections", a.accepted.Load(), int64(1))

	_ = a.connections()[0].Close()
	findMaster(t, finder)
	finder.questions.Wait()
	require.Equal(t, "error after a closed connection", finder.sentinels[a.addr].err, nil)

	finder.sentinels[a.addr].conn.usedAt = time.Now().Add(-maxSentinelIdleTime)
	findMaster(t, finder)
	finder.questions.Wait()
	require.Equal(t, "connections after a long pause", a.accepted.Load(), int64(3))
}

// Sentinel a announces its peer b. The finder already reaches a Sentinel with b's ID at a listed address, so it must
// not ask the announced address for the master too.
func TestSentinelWithTwoAddressesIsAskedOnce(t *testing.T) {
	t.Parallel()
	a, b, _ := startThreeSentinels(t)
	otherNameOfB := newFakeSentinel(t, *b.view.Load())
	finder := newFinderWithoutTimeout(t, a, otherNameOfB)
	findMasterAfterAllReports(t, finder)
	require.Equal(t, "queries to the unlisted address", b.masterQueries.Load(), int64(0))
}

// Close interrupts pending authentication and queries, and leaves no connection open.
func TestCloseDisconnectsFromSentinels(t *testing.T) {
	t.Parallel()
	a, b, c := startThreeSentinels(t)
	b.update(func(v *sentinelView) { v.hangsAt = "ping" })
	c.update(func(v *sentinelView) { v.hangsAt = "master" })
	finder := newFinder(t, mustSentinelAddress(t, "secret@", a, b, c), time.Hour)
	require.Equal(t, "master", findMaster(t, finder), "old")
	openCount := func() int { return len(a.connections()) + len(b.connections()) + len(c.connections()) }
	require.Eventually(t, hangTimeout, "all Sentinels are connected", func() bool { return openCount() == 3 })

	go finder.Close()
	require.Eventually(t, hangTimeout, "all connections are closed", func() bool { return openCount() == 0 })
	require.Equal(t, "after Close", findMaster(t, finder), "redis: client is closed")
}

// A client from NewClient, which the CLI uses, cannot close its Sentinel connections later, so each dial closes them.
func TestCancelledDialDisconnectsFromSentinels(t *testing.T) {
	t.Parallel()
	a, _, _ := startThreeSentinels(t)
	a.update(func(v *sentinelView) { v.hangsAt = "master" })
	client := mustSentinelAddress(t, "", a).NewClient(time.Hour)
	defer client.Close()
	ctx, cancel := context.WithCancel(t.Context())
	dialEnded := make(chan error)
	go func() {
		_, err := client.Options().Dialer(ctx, "tcp", "")
		dialEnded <- err
	}()
	require.Eventually(t, hangTimeout, "the Sentinel is connected", func() bool { return len(a.connections()) == 1 })
	cancel()
	require.Equal(t, "cancelled", errors.Is(<-dialEnded, context.Canceled), true)
	require.Eventually(t, hangTimeout, "the connection is closed", func() bool { return len(a.connections()) == 0 })
}

// Sentinels keep reporting peers that are gone, or whose certificates do not cover their IP addresses. The finder backs
// off from such a peer until it is needed, because each attempt may cost a TLS handshake and sends the password to the
// current owner of the address.
func TestFinderBacksOffFromAFailedUnlistedSentinel(t *testing.T) {
	t.Parallel()
	listed, failing, other := startThreeSentinels(t)
	refuse := func(v *sentinelView) { v.deniedCommands = []string{"get-master-addr-by-name"} }
	failing.update(refuse)
	finder := newFinderWithoutTimeout(t, listed)
	lookUpTimes := func(count int) {
		for range count {
			findMaster(t, finder)
			finder.questions.Wait()
		}
	}
	lookUpTimes(5)
	require.Equal(t, "connections while the listed Sentinel works", failing.accepted.Load(), int64(1))

	finder.sentinels[failing.addr].failedAt = time.Now().Add(-pauseAfterSentinelFault)
	lookUpTimes(2)
	require.Equal(t, "connections after the pause", failing.accepted.Load(), int64(2))

	listed.update(refuse)
	other.update(refuse)
	failing.update(func(v *sentinelView) { v.deniedCommands = nil })
	lookUpTimes(1)
	require.Equal(t, "master once the failed Sentinel is needed", findMaster(t, finder), "old")
}
