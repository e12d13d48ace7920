package goredis

import (
	"testing"

	"github.com/redis/go-redis/v9"
)

type unexportedWrapper struct{ redis.UniversalClient }

func wantSentinelInside(t *testing.T, name string, wrapper, sentinel redis.UniversalClient) {
	t.Helper()
	target := New(wrapper, 0, 1).Target()
	if Unwrap(wrapper) != sentinel || !target.Failover {
		t.Errorf("%s: got a %T, and the target %+v", name, Unwrap(wrapper), target)
	}
}

// prefixingWrapper stands for a wrapper whose pipelines change the commands.
type prefixingWrapper struct{ *redis.Client }

func (w prefixingWrapper) Pipeline() redis.Pipeliner {
	return struct{ redis.Pipeliner }{w.Client.Pipeline()}
}

// Requests that bypassed any other wrapper might reach other keys, and a lock could then have two holders.
func TestOnlyAWrapperThatLeavesPipelinesToItsOneClientIsBypassed(t *testing.T) {
	t.Parallel()
	inner := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1"})
	defer inner.Close()
	ring := redis.NewRing(&redis.RingOptions{})
	defer ring.Close()
	type withSpare struct {
		*redis.Client
		spare *redis.Client
	}
	for name, c := range map[string]struct {
		wrapper redis.UniversalClient
		want    *redis.Client
	}{
		"an embedded client":         {struct{ *redis.Client }{inner}, inner},
		"two wrappers":               {&struct{ unexportedWrapper }{unexportedWrapper{inner}}, inner},
		"a second client":            {withSpare{inner, inner}, nil},
		"a second client further in": {unexportedWrapper{withSpare{inner, inner}}, nil},
		"a pipeline of its own":      {prefixingWrapper{inner}, nil},
		"a Ring":                     {unexportedWrapper{ring}, nil},
	} {
		if got := clientThatRunsPipelines(c.wrapper); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

// A master behind Sentinel gets a longer quarantine, so no wrapper may hide the Sentinel.
func TestUnwrap(t *testing.T) {
	t.Parallel()
	sentinel := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "m", SentinelAddrs: []string{"127.0.0.1:1"}})
	defer sentinel.Close()
	other := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1"})
	defer other.Close()
	// A nil embedded interface stands for methods that a decorator has written out.
	type decorator struct {
		redis.UniversalClient
		next, spare redis.UniversalClient
	}
	for name, wrapper := range map[string]redis.UniversalClient{
		"an unexported struct":  struct{ unexportedWrapper }{unexportedWrapper{sentinel}},
		"an unexported pointer": &struct{ *unexportedWrapper }{&unexportedWrapper{sentinel}},
		"a named field":         &decorator{next: sentinel},
		"a second client":       decorator{UniversalClient: sentinel, spare: other},
	} {
		wantSentinelInside(t, name, wrapper, sentinel)
	}

	circular := new(decorator)
	circular.next = circular
	for _, opaque := range []redis.UniversalClient{circular, &decorator{next: sentinel, spare: other}, sentinel.WithTimeout(1), nil} {
		if Unwrap(opaque) != opaque {
			t.Errorf("a %T was taken for a wrapper of a %T", opaque, Unwrap(opaque))
		}
	}
}
