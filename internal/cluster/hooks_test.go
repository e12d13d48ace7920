package cluster

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// dialRecorder is a hook that records the error of each dial.
type dialRecorder struct{ errors []error }

func (*dialRecorder) ProcessHook(redis.ProcessHook) redis.ProcessHook { return nil }
func (*dialRecorder) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return nil
}

func (r *dialRecorder) DialHook(next redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := next(ctx, network, addr)
		r.errors = append(r.errors, err)
		return conn, err
	}
}

// A hook that gets no error may take the connection for a *net.TCPConn, and panic.
func TestDialHookSeesAFailedDialOnceUnlessItIsSkipped(t *testing.T) {
	errNoRoute := errors.New("no route")
	for skipsHooks, wanted := range map[bool][]error{false: {errNoRoute}, true: nil} {
		var recorder dialRecorder
		options := &redis.ClusterOptions{
			Dialer: func(context.Context, string, string) (net.Conn, error) { return nil, errNoRoute },
			NewClient: func(options *redis.Options) *redis.Client {
				client := redis.NewClient(options)
				client.AddHook(&recorder)
				return client
			},
		}
		client := FromOptions(options, time.Second, skipsHooks).NewClient("127.0.0.1:1")
		_ = client.Ping(t.Context()).Err()
		_ = client.Close()
		if !slices.Equal(recorder.errors, wanted) {
			t.Errorf("skipsHooks=%v: the hook has seen %v, want %v", skipsHooks, recorder.errors, wanted)
		}
	}
}
