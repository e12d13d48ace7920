package cluster

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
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

// A dial hook must see the error. Otherwise it may assume that the connection is a *net.TCPConn, and panic.
func TestDialHookSeesAFailedDialOnceUnlessItIsSkipped(t *testing.T) {
	errNoRoute := errors.New("no route")
	for skipsHooks, want := range map[bool][]error{false: {errNoRoute}, true: nil} {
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
		if !slices.Equal(recorder.errors, want) {
			t.Errorf("skipsHooks=%v: the hook has seen %v, want %v", skipsHooks, recorder.errors, want)
		}
	}
}

// With MinIdleConns, the pool reads its options from background goroutines, so changing them would be a data race.
func TestFactoryMayAskForIdleConnections(t *testing.T) {
	var firstClient *redis.Client
	var optionsOfPool *redis.Options
	options := &redis.ClusterOptions{
		Addrs:  []string{"127.0.0.1:1"},
		Dialer: func(context.Context, string, string) (net.Conn, error) { return driver.NoConn{Err: io.EOF}, nil },
		NewClient: func(options *redis.Options) *redis.Client {
			options.MinIdleConns = 2
			client := redis.NewClient(options)
			client.AddHook(new(errorMarker))
			if firstClient == nil {
				firstClient, optionsOfPool = client, client.Options()
			}
			return client
		},
	}
	client := FromOptions(options, time.Second, false).NewSlotClient(0)
	defer client.Close()
	if optionsOfPool.Addr != options.Addrs[0] {
		t.Errorf("the address has become %q while the pool was dialling", optionsOfPool.Addr)
	}
	if err := firstClient.Ping(t.Context()).Err(); !errors.Is(err, errFromHook) || errors.Is(err, redis.ErrClosed) {
		t.Errorf("the factory's client must stay open and keep its hook: got %v", err)
	}
}

var errFromHook = errors.New("the hook has run")

// errorMarker is a hook that adds errFromHook to the result of each command.
type errorMarker struct{ dialRecorder }

func (*errorMarker) DialHook(redis.DialHook) redis.DialHook { return nil }
func (*errorMarker) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error { return errors.Join(errFromHook, next(ctx, cmd)) }
}
