package redisnode_test

// These tests cover go-redis connection setup steps that can outlast a request: dialing, credentials and OnConnect.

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

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/redisnode"
	"github.com/quorumlock/redlock/internal/redis/transport"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlocktest"
)

// nodeTimeout is the default node timeout for the tests in this package.
const nodeTimeout = 100 * time.Millisecond

// slowStepTime is much longer than the connection timeout, which is eight node timeouts.
const slowStepTime = 30 * nodeTimeout

// slowStep simulates a setup step that takes slowStepTime, and tracks concurrent calls.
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

// slowStream is a streaming credentials provider whose Subscribe is slow and cannot be cancelled.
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

// slowOptions maps the name of a go-redis callback to a function that makes the callback run a slowStep.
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

// newSlowClient starts a server and returns a client whose callback named by option runs step.
func newSlowClient(t *testing.T, option string, step *slowStep) *redis.Client {
	options := redlocktest.New(t, 1, redlocktest.Piped()).Node(0).Options()
	slowOptions[option](options, step)
	client := redis.NewClient(options)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func newNode(t *testing.T, client redis.UniversalClient) *transport.Router {
	n := redisnode.New(client, nodeapi.Options{Timeout: nodeTimeout})
	t.Cleanup(n.Close)
	return n
}

// sendAcquire sends an acquire to the node and waits for the reply.
func sendAcquire(n nodeapi.Node) protocol.Reply {
	replies := make(chan protocol.Reply, 1)
	request := protocol.Request{Op: protocol.OpAcquire, Key: "key", Value: "value", TTL: time.Second}
	n.Send(request, func(reply protocol.Reply) { replies <- reply })
	return <-replies
}

// waitForGrant retries an acquire until it is granted, and returns the errors of the failed attempts.
func waitForGrant(t *testing.T, n nodeapi.Node, timeout time.Duration) (errs []error) {
	t.Helper()
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline); time.Sleep(nodeTimeout) {
		reply := sendAcquire(n)
		if reply.Vote == quorum.Granted {
			return errs
		}
		errs = append(errs, reply.Err)
	}
	t.Fatalf("no grant within %v: %v", timeout, errs[len(errs)-1])
	return nil
}

// A credentials provider that outlasts the connection timeout is allowed to finish, and is not called concurrently.
// Until it returns, errors name the provider as the cause.
func TestSlowProviderFinishesAndIsNamedInErrors(t *testing.T) {
	for _, option := range []string{"CredentialsProvider", "CredentialsProviderContext", "Subscribe", "SubscribeWithContext"} {
		t.Run(option, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				step := new(slowStep)
				n := newNode(t, newSlowClient(t, option, step))
				checkErr := n.Check(t.Context())
				for _, err := range append(waitForGrant(t, n, 2*slowStepTime), checkErr) {
					if !strings.Contains(fmt.Sprint(err), "credentials provider has not returned") {
						t.Fatalf("the error does not blame the provider: %v", err)
					}
				}
				if err := n.Check(t.Context()); err != nil {
					t.Errorf("a new connection does not use the known credentials: %v", err)
				}
				if step.overlapped.Load() {
					t.Error("the provider was called concurrently")
				}
				time.Sleep(slowStepTime) // A provider without a context cannot be cancelled.
			})
		})
	}
}

// The check of a new Locker waits for a provider that needs several node timeouts, so that the first lock succeeds.
func TestFirstCheckWaitsForTheProvider(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := redisnode.New(newSlowClient(t, "CredentialsProviderContext", new(slowStep)), nodeapi.Options{Timeout: slowStepTime / 7})
		defer n.Close()
		if err := n.Check(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// A provider's timeout is not reported as a node timeout. Its message is reported even while the provider is being
// retried.
func TestErrorOfASlowProviderIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		step := &slowStep{err: fmt.Errorf("token service: %w", context.DeadlineExceeded)}
		n := newNode(t, newSlowClient(t, "CredentialsProviderContext", step))
		_ = n.Check(t.Context())
		time.Sleep(slowStepTime)
		err := sendAcquire(n).Err
		if errors.Is(err, node.ErrTimeout) || !strings.Contains(fmt.Sprint(err), "failed: token service") {
			t.Errorf("the error does not blame the provider: %v", err)
		}
	})
}

// The node eventually connects even if every call of Dialer or OnConnect outlasts the connection timeout.
func TestSlowDialerAndOnConnectFinish(t *testing.T) {
	for _, option := range []string{"Dialer", "OnConnect"} {
		t.Run(option, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				waitForGrant(t, newNode(t, newSlowClient(t, option, new(slowStep))), 2*slowStepTime)
			})
		})
	}
}

// With a wrapped client, the node uses the application's connection pool. Slow setup steps must finish there too.
func TestSlowStepsOfAWrappedClientFinish(t *testing.T) {
	for _, option := range []string{"CredentialsProviderContext", "SubscribeWithContext", "OnConnect", "Dialer"} {
		// go-redis 9.17 has a data race of its own if a pool sets up two connections with a streaming provider.
		if option == "SubscribeWithContext" && slowtest.IsRaceBuild {
			continue
		}
		t.Run(option, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				wrapped := struct{ *redis.Client }{newSlowClient(t, option, new(slowStep))}
				waitForGrant(t, newNode(t, wrapped), 2*slowStepTime)
				time.Sleep(slowStepTime) // Dials started by the application's pool cannot be cancelled.
			})
		})
	}
}

func TestCloseCancelsASlowStep(t *testing.T) {
	for _, option := range []string{"CredentialsProviderContext", "SubscribeWithContext", "OnConnect", "Dialer"} {
		t.Run(option, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				step := new(slowStep)
				n := newNode(t, newSlowClient(t, option, step))
				sendAcquire(n)
				n.Close()
				synctest.Wait()
				if running := step.running.Load(); running != 0 {
					t.Errorf("%d calls are still running after Close", running)
				}
			})
		})
	}
}

// If a streaming credentials provider's Subscribe returns after Close, the node unsubscribes.
func TestSubscriptionThatFinishesAfterCloseIsEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newSlowClient(t, "Subscribe", new(slowStep))
		n := newNode(t, client)
		sendAcquire(n)
		n.Close()
		time.Sleep(slowStepTime)
		if left := client.Options().StreamingCredentialsProvider.(*slowStream).subscriptions.Load(); left != 0 {
			t.Errorf("%d subscriptions are left", left)
		}
	})
}

// A slow credentials provider is not called concurrently, and requests do not wait for it.
func TestSlowCredentialsProviderIsNotCalledAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slow atomic.Bool
		var slowCalls atomic.Int32
		testEnded := make(chan struct{})
		defer close(testEnded)
		options := redlocktest.New(t, 1, redlocktest.Piped()).Node(0).Options()
		options.CredentialsProvider = func() (user, password string) {
			if slow.Load() {
				slowCalls.Add(1)
				<-testEnded
			}
			return "", ""
		}
		client := redis.NewClient(options)
		defer client.Close()
		n := redisnode.New(client, nodeapi.Options{Timeout: nodeTimeout})
		defer n.Close()

		sendAcquire(n)
		slow.Store(true)
		time.Sleep(61 * time.Second) // Credentials are refreshed once a minute.
		for range 3 {
			if reply := sendAcquire(n); reply.Vote != quorum.Granted {
				t.Fatalf("vote %v with error %v, want a grant", reply.Vote, reply.Err)
			}
		}
		synctest.Wait()
		if got := slowCalls.Load(); got != 1 {
			t.Errorf("the provider has %d calls in progress, want 1", got)
		}
	})
}
