//go:build newestgoredis

package cluster

import (
	"context"
	"io"
	"net"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
)

func TestIdleDialsForPipelinesAreStoppedToo(t *testing.T) {
	client := redis.NewClient(&redis.Options{
		Dialer:               func(context.Context, string, string) (net.Conn, error) { return driver.NoConn{Err: io.EOF}, nil },
		PipelineMinIdleConns: 2,
	})
	optionsOfPool := client.Options()
	stopIdleDials(client)
	defer client.Close()
	if client.Options() == optionsOfPool || client.Options().PipelineMinIdleConns != 0 {
		t.Error("a pool still dials with the options that this package will change")
	}
}
