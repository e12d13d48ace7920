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

// viewAt returns the view of a master at second 100. The other masters have last answered it at these times in ms.
func viewAt(ownSlots string, pongs ...int) servercheck.ClusterView {
	text := "a 10.0.0.1:1@2,host myself,master - 0 0 1 connected " + ownSlots + "\n"
	for i, pong := range pongs {
		text += fmt.Sprintf("m%d 10.0.1.%d:1@2 master - 0 %d 2 connected %d\n", i, i, pong, 1000+i)
	}
	return servercheck.ClusterView{Members: servercheck.ParseClusterNodes(text), Now: time.Unix(100, 0)}
}

func TestCheckSlot(t *testing.T) {
	for slots, want := range map[string]error{
		"7":            nil,
		"0 7-9":        nil,
		"5-7 [70->-b]": nil,
		"0-6 8-70":     nodeerror.ErrSlotElsewhere,
		"0 [7-<-b]":    nodeerror.ErrSlotElsewhere,
		"0-9 [7->-b]":  nodeerror.ErrSlotMoving,
	} {
		if err := viewAt(slots, 0, 0).CheckSlot(driver.HashSlot{Number: 7, HasSiblings: true}); err != want {
			t.Errorf("%s: %v, want %v", slots, err, want)
		}
	}
}

// The second master has the hash slot 1000.
func TestTwoMastersAreAMistakeOnlyWithAllHashSlots(t *testing.T) {
	for slots, wantPermanent := range map[string]bool{
		"0-999 1001-16383":             true,
		"0-999 1001-16382":             false,
		"0-999 1001-16382 [16383-<-b]": false,
	} {
		err, permanent := nodeerror.Explain(viewAt(slots, 0).CheckSlot(driver.HashSlot{Number: 7, HasSiblings: true}))
		if err == nil || !strings.Contains(err.Error(), "?voters=1") {
			t.Errorf("%s: %v, want advice", slots, err)
		}
		if permanent != wantPermanent || errors.Is(err, nodeerror.ErrConfig) != wantPermanent {
			t.Errorf("%s: %v is permanent: %t, want %t", slots, err, permanent, wantPermanent)
		}
	}
}

// With a cluster-node-timeout of 10 s, an answer counts if it is younger than 6 s.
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
		if err := viewAt("7", c.pongs...).CheckContact(10 * time.Second); err != c.want {
			t.Errorf("%v: %v, want %v", c.pongs, err, c.want)
		}
	}
}
