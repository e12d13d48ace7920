package transport

import (
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// largeValue begins with the ID of Locker A, so that a test can hear the messages to its holder.
var largeValue = lockerA + strings.Repeat("x", 2*protocol.MaxWholeValue)

// holderInReplyTo sends a request, which is written in the notation of the scenarios.
func (f *nodeFixture) holderInReplyTo(line string) string {
	f.t.Helper()
	reply := f.sendShared(f.parseRequest(splitWords(f.expand(line))))()
	require.NoError(f.t, reply.Err)
	return reply.Holder
}

func TestRepliesCutALargeValue(t *testing.T) {
	t.Parallel()
	runSimulatedAndReal(t, func(f *nodeFixture) {
		longest := strings.Repeat("x", protocol.MaxWholeValue)
		marker := protocol.ReadersMarker + ":" + longest
		for value, want := range map[string]string{longest: longest, longest + "y": longest + "...2001", marker: marker} {
			require.Equal(f.t, "the result of CutValue is right", protocol.CutValue(value) == want, true)
			f.mustCommand("SET", "k", value)
			for _, line := range []string{
				"acquire k B-1", "acquire k B~1", "acquireall other,k mine", "extend k mine", "resume k new old=mine",
				"checkholder k B-1", "checkholder k B~1", "poll k B", "poll k B keep=B~1@1,B~2@2",
			} {
				require.Equal(f.t, line+" reports the right holder", f.holderInReplyTo(line) == want, true)
			}
			cut := f.sendShared(protocol.Inspect{Key: "k", CutsValue: true}.Request())()
			require.Equal(f.t, "Inspect cuts the value on request", cut.Holder == want, true)
			require.Equal(f.t, "Inspect reports the whole value", f.holderInReplyTo("inspect k") == value, true)
		}
	})
}

func TestMessagesCutALargeValue(t *testing.T) {
	t.Parallel()
	runSimulatedAndReal(t, func(f *nodeFixture) {
		f.run("listen")
		f.run("until subscription -> up")
		f.mustCommand("SET", "k", largeValue)
		for _, line := range []string{
			"poll k B keep=B-1@1", "poll k B keep=B-1@1,B-2@2", "poll k B remove=B-1", "force k " + largeValue,
		} {
			f.holderInReplyTo(line)
			require.Equal(f.t, line[:7]+" cuts the value", f.messages.waitForNext().Value == protocol.CutValue(largeValue), true)
		}
	})
}

func TestOnlyTheWholeValueMatchesItsKey(t *testing.T) {
	t.Parallel()
	runSimulatedAndReal(t, func(f *nodeFixture) {
		f.mustCommand("SET", "k", largeValue)
		cut := f.holderInReplyTo("acquire k mine")
		f.run("release k " + cut + " -> refused")
		f.run("force k " + cut + " -> refused")
		require.Equal(f.t, "CheckHolder finds its own value", f.holderInReplyTo("checkholder k "+largeValue) == largeValue, true)
		f.run("release k " + largeValue + " -> granted")
	})
}

// Reading megabytes into a script takes the server milliseconds, in which it serves nobody else.
func TestBatchOfAcquiresReadsALargeValueOnce(t *testing.T) {
	t.Parallel()
	f := newRealFixture(t)
	f.mustCommand("SET", "k", largeValue)
	f.holderInReplyTo("acquire k first")
	f.run("CONFIG RESETSTAT")
	refusal := " -> refused holder=" + protocol.CutValue(largeValue)
	f.run("+ acquire k second" + refusal)
	f.run("+ acquire other third -> granted")
	f.run("acquire k fourth" + refusal)
	f.run("calls get -> n=1")
}
