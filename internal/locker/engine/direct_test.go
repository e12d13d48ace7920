package engine

import (
	"context"
	"net"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/node"
)

func TestDirectSendsNeedASingleNode(t *testing.T) {
	refuse := func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
	newNode := func(i int, options node.Options) (*node.Redis, node.Node) {
		client := redis.NewClient(&redis.Options{Addr: []string{"a", "b", "c"}[i], Dialer: refuse})
		t.Cleanup(func() { _ = client.Close() })
		owned := node.New(client, options)
		return owned, owned
	}
	for nodeCount, want := range map[int]bool{1: true, 2: false, 3: false} {
		s := settings.Defaults()
		s.Resolve()
		config := Config{Settings: s, NewNodeError: func(_ string, err error) error { return err }}
		ref, err := New(config, nodeCount, newNode)
		if err != nil {
			t.Fatal(err)
		}
		if got := ref.Engine().group.SendsDirectly; got != want {
			t.Errorf("SendsDirectly with %d nodes is %t, want %t", nodeCount, got, want)
		}
		_ = ref.Engine().Close()
	}
}
