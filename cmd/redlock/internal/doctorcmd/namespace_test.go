package doctorcmd

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/redlocktest"
)

// The search checks 128 prefix lengths per pipeline. These namespaces lie on the boundaries between pipelines.
func TestShorterNamespacesAreFoundInEachPipeline(t *testing.T) {
	client := redis.NewClient(&redis.Options{Addr: redlocktest.New(t, 1).Node(0).Addr()})
	defer client.Close()
	prefix := strings.Repeat("n", 256)
	want := []string{"", prefix[:127], prefix[:128], prefix}
	for _, namespace := range want {
		client.Set(t.Context(), namespace+keyspace.Epoch, "1", 0)
	}
	if found := findShorterNamespaces(t.Context(), client, prefix); !slices.Equal(found, want) {
		t.Errorf("found %q, want %q", found, want)
	}
}

func TestSearchForShorterNamespacesEndsWhenTheNodeIsGone(t *testing.T) {
	var dials atomic.Int32
	dialClosed := func(context.Context, string, string) (net.Conn, error) {
		dials.Add(1)
		conn, server := net.Pipe()
		return conn, server.Close()
	}
	client := redis.NewClient(&redis.Options{Dialer: dialClosed, MaxRetries: -1})
	defer client.Close()
	findShorterNamespaces(t.Context(), client, strings.Repeat("n", 1000))
	if dials.Load() != 1 {
		t.Errorf("%d connections, want 1", dials.Load())
	}
}
