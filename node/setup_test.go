package node_test

// The steps of making a go-redis connection that may take longer than a request waits.

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"

	"github.com/quorumlock/redlock/internal/test/racecrash"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlocktest"
)

// slowStepTime is far above the time for a connection, which is eight node timeouts.
const slowStepTime = 30 * nodeTimeout

// slowStep takes slowStepTime at every call, and counts the calls.
type slowStep struct {
	// err is what a call returns if it is not cancelled.
	err        error
	running    atomic.Int32
	overlapped atomic.Bool
}

func (s *slowStep) run(ctx context.Context) error {
	if s.running.Add(1) > 1 {
		s.overlapped.Store(true)
	}
	defer s.running.Add(-1)
	select {
	case <-time.After(slowStepTime):
		return s.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// slowStream is a stream of credentials whose subscription cannot be cancelled.
type slowStream struct {
	step          *slowStep
	subscriptions atomic.Int32
}

func (s *slowStream) Subscribe(auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	return s.subscribe(context.Background())
}

func (s *slowStream) subscribe(ctx context.Context) (auth.Credentials, auth.UnsubscribeFunc, error) {
	if err := s.step.run(ctx); err != nil {
		return nil, nil, err
	}
	s.subscriptions.Add(1)
	unsubscribe := func() error {
		s.subscriptions.Add(-1)
		return nil
	}
	return auth.NewBasicCredentials("", ""), unsubscribe, nil
}

type cancellableStream struct{ *slowStream }

func (s cancellableStream) SubscribeWithContext(
	ctx context.Context, _ auth.CredentialsListener,
) (auth.Credentials, auth.UnsubscribeFunc, error) {
	return s.subscribe(ctx)
}

// slowOptions has a function for each option of go-redis that can be given a slow step.
var slowOptions = map[string]func(*redis.Options, *slowStep){
	"CredentialsProvider": func(o *redis.Options, step *slowStep) {
		o.CredentialsProvider = func() (string, string) {
			_ = step.run(context.Background())
			return "", ""
		}
	},
	"CredentialsProviderContext": func(o *redis.Options, step *slowStep) {
		o.CredentialsProviderContext = func(ctx context.Context) (string, string, error) { return "", "", step.run(ctx) }
	},
	"Subscribe": func(o *redis.Options, step *slowStep) {
		o.StreamingCredentialsProvider = &slowStream{step: step}
	},
	"SubscribeWithContext": func(o *redis.Options, step *slowStep) {
		o.StreamingCredentialsProvider = cancellableStream{&slowStream{step: step}}
	},
	"OnConnect": func(o *redis.Options, step *slowStep) {
		o.OnConnect = func(ctx context.Context, _ *redis.Conn) error { return step.run(ctx) }
	},
	"Dialer": func(o *redis.Options, step *slowStep) {
		dial := o.Dialer
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if err := step.run(ctx); err != nil {
				return nil, err
			}
			return dial(ctx, network, addr)
		}
	},
}

// newSlowClient returns a client of a new server, with a slow step in one option.
func newSlowClient(t *testing.T, option string, step *slowStep) *redis.Client {
	options := redlocktest.New(t, 1, redlocktest.Piped()).Node(0).Options()
	slowOptions[option](options, step)
	client := redis.NewClient(options)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func newNodeOf(t *testing.T, client redis.UniversalClient) *node.Redis {
	n := node.New(client, node.Options{Timeout: nodeTimeout})
	t.Cleanup(n.Close)
	return n
}

// awaitGrant repeats an acquire until it is granted, and returns the errors on the way.
func awaitGrant(t *testing.T, n node.Node, within time.Duration) (errs []error) {
	t.Helper()
	for deadline := time.Now().Add(within); time.Now().Before(deadline); time.Sleep(nodeTimeout) {
		reply := sendAcquire(n)
		if reply.Vote == quorum.Granted {
			return errs
		}
		errs = append(errs, reply.Err)
	}
	t.Fatalf("no grant within %v: %v", within, errs[len(errs)-1])
	return nil
}

func TestSlowProviderFinishesAndGetsTheBlame(t *testing.T) {
	for _, option := range []string{"CredentialsProvider", "CredentialsProviderContext", "Subscribe", "SubscribeWithContext"} {
		t.Run(option, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				step := new(slowStep)
				n := newNodeOf(t, newSlowClient(t, option, step))
				checkErr := n.Check(t.Context())
				for _, err := range append(awaitGrant(t, n, 2*slowStepTime), checkErr) {
					if !strings.Contains(fmt.Sprint(err), "credentials provider has not returned") {
						t.Fatalf("the error does not blame the provider: %v", err)
					}
				}
				if err := n.Check(t.Context()); err != nil {
					t.Errorf("a new connection does not use the known credentials: %v", err)
				}
				if step.overlapped.Load() {
					t.Error("the provider had two calls at a time")
				}
				time.Sleep(slowStepTime) // A provider without a context cannot be cancelled.
			})
		})
	}
}

// The check of a new Locker waits for a provider that needs several node timeouts, so that the first lock succeeds.
func TestFirstCheckWaitsForTheProvider(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := node.New(newSlowClient(t, "CredentialsProviderContext", new(slowStep)), node.Options{Timeout: slowStepTime / 7})
		defer n.Close()
		if err := n.Check(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// The time-out of a provider is not that of the node. Its text shows even while the next call is under way.
func TestErrorOfASlowProviderIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		step := &slowStep{err: fmt.Errorf("token service: %w", context.DeadlineExceeded)}
		n := newNodeOf(t, newSlowClient(t, "CredentialsProviderContext", step))
		_ = n.Check(t.Context())
		time.Sleep(slowStepTime)
		err := sendAcquire(n).Err
		if errors.Is(err, node.ErrTimeout) || !strings.Contains(fmt.Sprint(err), "failed: token service") {
			t.Errorf("the error does not blame the provider: %v", err)
		}
	})
}

func TestSlowDialerAndOnConnectFinish(t *testing.T) {
	for _, option := range []string{"Dialer", "OnConnect"} {
		t.Run(option, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				awaitGrant(t, newNodeOf(t, newSlowClient(t, option, new(slowStep))), 2*slowStepTime)
			})
		})
	}
}

func TestSlowStepsOfAWrappedClientFinish(t *testing.T) {
	for _, option := range []string{"CredentialsProviderContext", "SubscribeWithContext", "OnConnect", "Dialer"} {
		// go-redis 9.17 has a data race of its own if a pool sets up two connections with a streaming provider.
		if option == "SubscribeWithContext" && racecrash.On {
			continue
		}
		t.Run(option, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				wrapped := struct{ *redis.Client }{newSlowClient(t, option, new(slowStep))}
				awaitGrant(t, newNodeOf(t, wrapped), 2*slowStepTime)
				time.Sleep(slowStepTime) // The dials of the program's pool cannot be cancelled.
			})
		})
	}
}

func TestCloseCancelsASlowStep(t *testing.T) {
	for _, option := range []string{"CredentialsProviderContext", "SubscribeWithContext", "OnConnect", "Dialer"} {
		t.Run(option, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				step := new(slowStep)
				n := newNodeOf(t, newSlowClient(t, option, step))
				sendAcquire(n)
				n.Close()
				synctest.Wait()
				if running := step.running.Load(); running != 0 {
					t.Errorf("%d calls are under way after Close", running)
				}
			})
		})
	}
}

func TestSubscriptionThatFinishesAfterCloseIsEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newSlowClient(t, "Subscribe", new(slowStep))
		n := newNodeOf(t, client)
		sendAcquire(n)
		n.Close()
		time.Sleep(slowStepTime)
		if left := client.Options().StreamingCredentialsProvider.(*slowStream).subscriptions.Load(); left != 0 {
			t.Errorf("%d subscriptions are left", left)
		}
	})
}
