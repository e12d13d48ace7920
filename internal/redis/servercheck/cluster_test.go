package servercheck_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
)

// masterView returns the cluster view of a master that owns ownSlots, at Unix time 100 s. Each element of pongs adds
// another master, and is the Unix time in ms of its last pong.
func masterView(ownSlots string, pongs ...int) servercheck.ClusterView {
	text := "a 10.0.0.1:1@2,host myself,master - 0 0 1 connected " + ownSlots + "\n"
	for i, pong := range pongs {
		text += fmt.Sprintf("m%d 10.0.1.%d:1@2 master - 0 %d 2 connected %d\n", i, i, pong, 1000+i)
	}
	return servercheck.ClusterView{Members: servercheck.ParseClusterNodes(text), Now: time.Unix(100, 0)}
}

// Each map key lists the master's hash slots in CLUSTER NODES notation: [7->-b] is migrating, and [7-<-b] is being
// imported.
// The zeros are the pong times of two additional masters, because HasSiblings requires three masters.
func TestCheckSlot(t *testing.T) {
	for slots, want := range map[string]error{
		"7":            nil,
		"0 7-9":        nil,
		"5-7 [70->-b]": nil,
		"0-6 8-70":     nodeerror.ErrSlotElsewhere,
		"0 [7-<-b]":    nodeerror.ErrSlotElsewhere,
		"0-9 [7->-b]":  nodeerror.ErrSlotMoving,
	} {
		if err := masterView(slots, 0, 0).CheckSlot(driver.HashSlot{Number: 7, HasSiblings: true}); err != want {
			t.Errorf("%s: %v, want %v", slots, err, want)
		}
	}
}

// Two masters are too few for several voters, but the error is permanent only once all hash slots are assigned. The map
// key lists the slots of the first master, and the second master owns slot 1000.
func TestTwoMastersAreAConfigErrorOnlyIfAllSlotsAreAssigned(t *testing.T) {
	for slots, wantPermanent := range map[string]bool{
		"0-999 1001-16383":             true,
		"0-999 1001-16382":             false,
		"0-999 1001-16382 [16383-<-b]": false,
	} {
		err, permanent := nodeerror.Explain(masterView(slots, 0).CheckSlot(driver.HashSlot{Number: 7, HasSiblings: true}))
		if err == nil || !strings.Contains(err.Error(), "?voters=1") {
			t.Errorf("%s: %v, want advice", slots, err)
		}
		if permanent != wantPermanent || errors.Is(err, nodeerror.ErrConfig) != wantPermanent {
			t.Errorf("%s: %v is permanent: %t, want %t", slots, err, permanent, wantPermanent)
		}
	}
}

// A master must be in contact with a majority of the masters, including itself. pongs lists when each other master last
// replied, in ms. The time is 100 s, and with a cluster-node-timeout of 10 s a pong counts for less than 6 s.
func TestCheckContact(t *testing.T) {
	const recent, old = 94_001, 94_000
	for _, c := range []struct {
		pongs []int
		want  error
	}{
		{nil, nil},
		{[]int{old}, nodeerror.ErrOutOfTouch},
		{[]int{recent, 0}, nil},
		{[]int{old, old}, nodeerror.ErrOutOfTouch},
		{[]int{recent, old, old}, nodeerror.ErrOutOfTouch},
		{[]int{recent, recent, old, old}, nil},
	} {
		if err := masterView("7", c.pongs...).CheckContact(10 * time.Second); err != c.want {
			t.Errorf("%v: %v, want %v", c.pongs, err, c.want)
		}
	}
}
