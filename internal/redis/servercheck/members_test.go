package servercheck

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/test/require"
)

// healthyNodes is the CLUSTER NODES output of a cluster in which master a owns hash slot 7 and has the replica r. Each
// server's ID is also its host name.
const healthyNodes = `a a:1@2 master - 0 0 1 connected 0-9
b b:1@2 master - 0 0 2 connected 10-19
c c:1@2 master - 0 0 3 connected 20-16383
r r:1@2 slave a 0 0 1 connected
`

// replacedNodes is that cluster after r has replaced a.
var replacedNodes = strings.NewReplacer("1 connected 0-9", "1 connected", "slave a 0 0 1 connected", "master - 0 0 4 connected 0-9").
	Replace(healthyNodes)

// fakeMembers maps an address to its reply. Queries to any other address block until their context is done.
type fakeMembers map[string]driver.MemberReply

func (f fakeMembers) Ask(ctx context.Context, member driver.Member) (driver.MemberReply, error) {
	reply, ok := f[member.Addr]
	switch {
	case ok && member.ID == "" && strings.Contains(reply.ServerInfo, needsLogin):
		return driver.MemberReply{}, loginError{}
	case ok:
		return reply, nil
	}
	<-ctx.Done()
	return driver.MemberReply{}, ctx.Err()
}

// needsLogin marks the ServerInfo of a server that requires authentication.
const needsLogin = "\nneeds_login:1"

type loginError struct{}

func (loginError) Error() string { return "NOAUTH Authentication required." }
func (loginError) RedisError()   {}

// replyOf returns the reply of the member with the given ID, whose view of the cluster is nodes.
func replyOf(id, nodes string) driver.MemberReply {
	ownLine := id + " " + id + ":1@2 "
	return driver.MemberReply{
		ClusterNodes: strings.Replace(nodes, ownLine, ownLine+"myself,", 1),
		Now:          time.Now(),
		ServerInfo:   "run_id:process-" + id + needsLogin,
	}
}

func membersWithView(nodes string) fakeMembers {
	members := fakeMembers{}
	for _, id := range []string{"a", "b", "c", "r"} {
		members[id+":1"] = replyOf(id, nodes)
	}
	return members
}

func viewOfA() ClusterView {
	return ClusterView{Members: ParseClusterNodes(replyOf("a", healthyNodes).ClusterNodes), Now: time.Now()}
}

// A roll call asks every other member to confirm that it does not own hash slot 7, which belongs to master a. On
// success it returns the latest clock among them. previousOwner has the format ID@address, and a "twin" is a second
// process with the same cluster ID as a.
func TestRollCall(t *testing.T) {
	twin := replyOf("a", healthyNodes)
	twin.ServerInfo = "run_id:other"
	for name, c := range map[string]struct {
		previousOwner string
		change        func(fakeMembers)
		want          error
	}{
		"no previous owner":                         {},
		"the owner has restarted":                   {previousOwner: "a@a:1"},
		"the owner has changed":                     {previousOwner: "r@r:1"},
		"the old address is unresponsive":           {previousOwner: "a@old:1"},
		"the old address belongs to another member": {previousOwner: "a@b:1"},
		"the owner was forgotten":                   {previousOwner: "x@x:1", want: errOwnerForgotten},
		"a twin is at the old address": {
			previousOwner: "a@old:1",
			change:        func(m fakeMembers) { m["old:1"] = twin },
			want:          errTwin,
		},
		"a server at the old address requires authentication": {
			previousOwner: "a@old:1",
			change:        func(m fakeMembers) { m["old:1"] = m["a:1"] },
			want:          errMayBeTwin,
		},
		"a replica is unresponsive": {
			change: func(m fakeMembers) { delete(m, "r:1") },
			want:   context.DeadlineExceeded,
		},
		"a supposed replica has the hash slot": {
			change: func(m fakeMembers) { m["r:1"] = replyOf("r", replacedNodes) },
			want:   errSlotClaimed,
		},
		"an address leads to another member": {
			change: func(m fakeMembers) { m["r:1"] = m["b:1"] },
			want:   errOtherMember,
		},
		"a member knows an additional server": {
			change: func(m fakeMembers) { m["c:1"] = replyOf("c", healthyNodes+"x x:1@2 slave a 0 0 1 connected\n") },
			want:   errKnowsStranger,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				members := membersWithView(healthyNodes)
				ahead := members["b:1"]
				ahead.Now = ahead.Now.Add(time.Minute)
				members["b:1"] = ahead
				if c.change != nil {
					c.change(members)
				}
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				defer cancel()
				latestClock, err := RollCall{
					Slot:           driver.HashSlot{Number: 7, Members: members},
					View:           viewOfA(),
					RunID:          "process-a",
					PreviousOwner:  c.previousOwner,
					AddressTimeout: time.Second,
				}.Run(ctx)
				if !errors.Is(err, c.want) || err == nil && !latestClock.Equal(ahead.Now) {
					t.Errorf("%v, %v; want %v, or the clock %v", latestClock, err, c.want, ahead.Now)
				}
			})
		})
	}
}

// By its own clock, master a heard from the other masters 5 s ago, which is recent enough for a timeout of 15 s. If
// that clock is behind or the timeout was supplied by the user, another master must confirm that a still owns the slot.
func TestSecondOpinion(t *testing.T) {
	const timeout = 15 * time.Second
	inMinority := fakeMembers{
		"b:1": replyOf("b", strings.NewReplacer("a:1@2 master", "a:1@2 master,fail?", "c:1@2 master", "c:1@2 master,fail?").Replace(healthyNodes)),
		"c:1": {},
	}
	for name, c := range map[string]struct {
		givenTimeout time.Duration
		clockBehind  time.Duration
		members      fakeMembers
		want         error
	}{
		"no confirmation needed":    {members: membersWithView(replacedNodes)},
		"given timeout, confirmed":  {givenTimeout: timeout, members: membersWithView(healthyNodes)},
		"given timeout, replaced":   {givenTimeout: timeout, members: membersWithView(replacedNodes), want: nodeerror.ErrUnconfirmed},
		"clock behind, confirmed":   {clockBehind: time.Minute, members: membersWithView(healthyNodes)},
		"clock behind, replaced":    {clockBehind: time.Minute, members: membersWithView(replacedNodes), want: nodeerror.ErrUnconfirmed},
		"only the first answers":    {givenTimeout: timeout, members: fakeMembers{"b:1": replyOf("b", healthyNodes)}},
		"only the second answers":   {givenTimeout: timeout, members: fakeMembers{"c:1": replyOf("c", healthyNodes)}},
		"confirmed from a minority": {givenTimeout: timeout, members: inMinority, want: nodeerror.ErrUnconfirmed},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				view := viewOfA()
				view.Now = view.Now.Add(-c.clockBehind)
				for i := range view.Members {
					view.Members[i].LastPong = view.Now.Add(-5 * time.Second)
				}
				slot := driver.HashSlot{Number: 7, ClusterNodeTimeout: c.givenTimeout, Members: c.members}
				if err := view.ConfirmContact(t.Context(), slot, timeout, time.Second); err != c.want {
					t.Errorf("%v, want %v", err, c.want)
				}
			})
		})
	}
}

func TestParseHostname(t *testing.T) {
	for addr, want := range map[string]string{"h:1@2": "", "h:1@2,": "", "h:1@2,name": "name", "h:1@2,name,tls-port=0": "name"} {
		member := ParseClusterNodes("a " + addr + " master - 0 0 1 connected")[0]
		if member.Addr != "h:1" || member.Hostname != want {
			t.Errorf("%s: %+v, want the host name %q", addr, member.Member, want)
		}
	}
}

func TestAMasterConfirmsAnOwnerOnlyWithTheSlotAndAMajority(t *testing.T) {
	const owner = "a a:1@2 master - 0 0 1 connected 0-9\n"
	const failed = "b b:1@2 master,fail - 0 0 2 connected 10-19\n"
	require.Equal(t, "owned hash slot", ClusterView{Members: ParseClusterNodes(owner)}.confirmsOwner("a", 7), true)
	require.Equal(t, "another hash slot", ClusterView{Members: ParseClusterNodes(owner)}.confirmsOwner("a", 10), false)
	require.Equal(t, "half of the masters", ClusterView{Members: ParseClusterNodes(owner + failed)}.confirmsOwner("a", 7), false)
}

// The healthy masters b and c are queried in random order, and the failed master d last. The probability that 100
// shuffles all give the same order is negligible.
func TestSecondOpinionsAreSpreadOverTheHealthyMasters(t *testing.T) {
	view := viewOfA()
	view.Members = append(ParseClusterNodes("d d:1@2 master,fail - 0 0 4 connected 30"), view.Members...)
	orders := make(map[string]bool)
	for range 100 {
		order := ""
		for _, master := range view.mastersToAsk() {
			order += master.ID
		}
		orders[order] = true
	}
	require.Equal(t, "orders", fmt.Sprint(orders), "map[bcd:true cbd:true]")
}

// A leaked query would stay blocked, which makes synctest.Test panic. Only member b answers, first with an empty reply
// that fails the roll call, and then with a confirmation. Queries to the other members block until they are cancelled.
func TestPendingMemberQueriesAreCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := fakeMembers{"b:1": {}}
		slot := driver.HashSlot{Number: 7, ClusterNodeTimeout: time.Second, Members: members}
		_, err := RollCall{Slot: slot, View: viewOfA()}.Run(context.Background())
		require.Equal(t, "the roll call fails", errors.Is(err, errOtherMember), true)

		synctest.Wait() // The query to the unresponsive master may still be reading the replies.
		members["b:1"] = replyOf("b", healthyNodes)
		for range 20 { // The unresponsive master is asked first in about half of these.
			require.Equal(t, "second opinion", viewOfA().ConfirmContact(context.Background(), slot, time.Second, time.Second), nil)
		}
	})
}
