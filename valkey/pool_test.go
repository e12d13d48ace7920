// Code generated from ../rueidis/pool_test.go by "go test -run Same -write". DO NOT EDIT.

package redlockvalkey

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/valkey-io/valkey-go"

	"github.com/quorumlock/redlock/internal/test/endpointtest"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
)

// Both constructors follow a failover behind one endpoint. With FromClients, idle connections in the client's pool would
// delay that, so its warning about the replicas recommends New.
func TestLockersFollowTheirEndpoint(t *testing.T) {
	t.Parallel()
	slowtest.SkipUnlessEnabled(t)
	endpoint := endpointtest.Start(t)
	option := clientOption(endpoint.Dial, "127.0.0.1:1")
	timeout := redlock.WithNodeTimeout(time.Second)
	ownWarning, borrowedWarning := make(replicaWarning, 1), make(replicaWarning, 1)
	own, err := New([]valkey.ClientOption{option}, timeout, redlock.WithObserver(ownWarning.observe))
	require.NoError(t, err)
	defer own.Close()
	appClient := newAppClient(t, option)
	borrowing, err := FromClients([]valkey.Client{appClient}, timeout, redlock.WithObserver(borrowedWarning.observe))
	require.NoError(t, err)
	defer borrowing.Close()

	const advice = "New instead of FromClients"
	require.Equal(t, "New has the advice", strings.Contains(<-ownWarning, advice), false)
	require.Contains(t, <-borrowedWarning, advice)

	endpoint.Switch()
	for _, locker := range []*redlock.Locker{own, borrowing} {
		endpointtest.RequireFollows(t, func(name string) bool {
			info, err := locker.Inspect(t.Context(), name)
			return err == nil && info.Held
		})
	}
}

// replicaWarning receives the text of each NodeHasReplicas event.
type replicaWarning chan string

func (w replicaWarning) observe(_ context.Context, event redlock.Event) {
	if event.Kind == redlock.NodeHasReplicas {
		w <- event.Err.Error()
	}
}
