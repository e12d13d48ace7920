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

// borrowedClient sends requests through the connection pool of the program's client. The transport
// still ends them in time for their callers. The pool does not keep requests in order, so the
// transport repeats a release that its acquire may have overtaken.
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
	// The deadline of ctx may be passive, but a wait for the pool ends only when Done is closed.
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}
	return runPipeline(ctx, c.client.Pipeline(), commands, results, new([]*redis.Cmd))
}

func (borrowedConn) Close(bool) {}
