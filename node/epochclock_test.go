package node

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlocktest"
)

// What becomes of the epoch of a node when it restarts with its data, or its clock is set.

// If the wall clock of a node is set back during its quarantine, the quarantine begins
// anew: otherwise it would last for longer by that step. A node that has caught up goes on
// voting.
func TestGuardWhenTheClockIsSetBack(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, k kind, _ *Redis, n *redlocktest.Node) {
		r := guarded(t, k, n, fleetTTL)
		setBack := func(d time.Duration) {
			t.Helper()
			epoch := strings.Split(stored(t, n, EpochKey), "|")
			admitted, err := strconv.ParseInt(epoch[3], 10, 64)
			if err != nil {
				t.Fatalf("%q: %v", epoch, err)
			}
			epoch[3] = strconv.FormatInt(admitted+d.Milliseconds(), 10)
			do(t, n, "SET", EpochKey, strings.Join(epoch, "|"))
		}
		mute(t, r, n, proposing("k", "mine", 0), errNew)
		mute(t, r, n, proposing("k", "mine", 0), ErrQuarantine)
		setBack(time.Hour)
		mute(t, r, n, proposing("k", "mine", 0), errNew)
		reply := mute(t, r, n, proposing("k", "mine", 0), ErrQuarantine)
		if reply.Left > fleetTTL {
			t.Fatalf("left: %v, want at most %v", reply.Left, fleetTTL)
		}
		time.Sleep(reply.Left + time.Millisecond)
		mark := vote(t, r, Request{Op: Mark}, quorum.Refused)
		vote(t, r, Request{Op: Settle, Token: 1, Other: fmt.Sprint(mark.Now)}, quorum.Granted)
		setBack(time.Hour)
		vote(t, r, proposing("k", "mine", 0), quorum.Granted)
	})
}

// restarted makes the epoch that of another identity, as a restart with the data does.
func restarted(t *testing.T, n *redlocktest.Node) (epoch string) {
	t.Helper()
	_, settings, _ := strings.Cut(stored(t, n, EpochKey), "|")
	epoch = strings.Repeat("a", 40) + "|" + settings
	do(t, n, "SET", EpochKey, epoch)
	return epoch
}

// A node restarted with its data, and the first client afterwards has other settings. Those
// of the fleet stay. Otherwise a client with a short MaxTTL would end the quarantine early,
// and the others would be shut out.
func TestSettingsOutliveARestart(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, k kind, _ *Redis, n *redlocktest.Node) {
		vouched(t, k, n, time.Minute).Close()
		epoch := restarted(t, n)
		mute(t, ruled(t, k, n, Rules{Guard: true, MaxTTL: time.Minute, N: 5}), n, proposing("k", "mine", 0), ErrConfig)
		want(t, "epoch", stored(t, n, EpochKey), epoch)
		for _, own := range []time.Duration{fleetTTL, time.Hour} {
			do(t, n, "SET", EpochKey, epoch)
			r := guarded(t, k, n, own)
			mute(t, r, n, proposing("k", "mine", 0), ErrQuarantine)
			r.Close()
			e, _ := ParseEpoch(stored(t, n, EpochKey))
			want(t, "MaxTTL", e.MaxTTL, time.Minute)
			want(t, "quarantine", e.Quarantine, time.Minute)
		}
	})
}

// The wall clock of a node is set forward during its quarantine, as NTP does after a boot or
// a snapshot. The quarantine still lasts for as long as it has to, by the clocks of clients.
func TestGuardWhenTheClockIsSetForward(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, k kind, _ *Redis, n *redlocktest.Node) {
		r := guarded(t, k, n, fleetTTL)
		mute(t, r, n, proposing("k", "mine", 0), errNew)
		mute(t, r, n, proposing("k", "mine", 0), ErrQuarantine)
		e, _ := ParseEpoch(stored(t, n, EpochKey))
		settle := func(clock time.Time) Request {
			req := SettleAbove(1, vote(t, r, Request{Op: Mark}, quorum.Refused).Now)
			req.Value = strconv.FormatInt(clock.UnixMilli(), 10)
			return req
		}
		forward := func() {
			t.Helper()
			epoch := strings.Split(stored(t, n, EpochKey), "|")
			epoch[3] = "1"
			do(t, n, "SET", EpochKey, strings.Join(epoch, "|"))
			reply := ask(t, r, proposing("k", "mine", 0))
			want(t, "the node's clock says that it is over", reply.Behind, true)
		}
		forward()
		vote(t, r, settle(time.Now()), quorum.Refused)
		left := mute(t, r, n, proposing("k", "mine", 0), ErrQuarantine).Left
		if over := time.Now().Add(left); over.Before(e.Admitted.Add(fleetTTL - 50*time.Millisecond)) {
			t.Errorf("over %v after it began, want %v", over.Sub(e.Admitted), fleetTTL)
		}
		time.Sleep(left + time.Millisecond)
		forward()
		vote(t, r, settle(time.Now().Add(-time.Hour)), quorum.Refused) // this client's clock is wrong: it counts from now
		if left := mute(t, r, n, proposing("k", "mine", 0), ErrQuarantine).Left; left > fleetTTL {
			t.Errorf("another %v, want at most %v", left, fleetTTL)
		}
		forward()
		vote(t, r, settle(time.Now()), quorum.Granted)
		vote(t, r, proposing("k", "mine", 0), quorum.Granted)
	})
}
