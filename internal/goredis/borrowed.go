package goredis

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/driver"
	"github.com/quorumlock/redlock/internal/wire"
)

// borrowedClient sends requests through the connection pool of the program's own client. The transport still
// enforces the node timeout. The pool may reorder requests, so an acquire may arrive after its release. The
// transport then repeats the release.
type borrowedClient struct {
	client redis.UniversalClient
	// nodeNumber, if not 0, is a part of the node's name in errors.
	nodeNumber int
}

func (b *borrowedClient) Target() driver.Target {
	typeName := withNodeNumber(fmt.Sprintf("%T", b.client), b.nodeNumber)
	target := driver.Target{Name: typeName}
	switch inner := Unwrap(b.client).(type) {
	case *redis.ClusterClient:
		target = driver.Target{Name: "cluster " + strings.Join(inner.Options().Addrs, ","), Cluster: true}
	case interface{ Options() *redis.Options }:
		target = targetOf(inner.Options(), b.nodeNumber)
		target.Name = typeName
	}
	target.Deaf = true
	target.Pooled = true
	return target
}

func (b *borrowedClient) Connect() driver.Conn { return borrowedConn{client: b.client} }

// Closed always reports false. If the program has closed its client, the next request fails instead.
func (b *borrowedClient) Closed() bool { return false }

// Close does nothing, because the client belongs to the program.
func (b *borrowedClient) Close() {}

func (b *borrowedClient) Subscribe(context.Context, string, time.Duration, func(), func(string)) error {
	return errors.ErrUnsupported
}

// borrowedConn sends each batch over any connection of a client's pool.
type borrowedConn struct{ client redis.UniversalClient }

func (c borrowedConn) Do(ctx context.Context, commands [][]any, results []wire.Result) error {
	// ctx may have a deadline that never closes its Done channel (see driver.WithPassiveDeadline). Waiting for a
	// pooled connection ends only on Done, so a real deadline is needed.
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}
	return runPipeline(ctx, c.client.Pipeline(), commands, results, new([]*redis.Cmd))
}

func (borrowedConn) Close(bool) {}
