// Code generated from ../rueidis/borrowed_test.go by "go test -run Same -write". DO NOT EDIT.

package redlockvalkey

import (
	"context"
	"testing"
	"time"

	"github.com/valkey-io/valkey-go"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// A closed client cannot open new connections, so an idle Locker must keep its existing connection.
func TestLockerOutlivesItsClosedClient(t *testing.T) {
	t.Parallel()
	appClient := newAppClient(t, clientOption(nil, redlocktest.New(t, 1).Node(0).Addr()))
	locker, err := FromClients([]valkey.Client{appClient}, redlock.WithoutRestartGuard(), redlock.WithNodeTimeout(time.Second))
	if err != nil {
		t.Fatal(err)
	}
	defer locker.Close()
	appClient.Close()
	time.Sleep(3500 * time.Millisecond) // A Locker looks for closed clients once a second.
	doNothing := func(context.Context, *redlock.Lock) error { return nil }
	if err := locker.TryDo(t.Context(), "x", doNothing); err != nil {
		t.Error(err)
	}
}
