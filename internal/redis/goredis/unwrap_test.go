package goredis

import (
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
)

type unexportedWrapper struct{ redis.UniversalClient }

func assertUnwrapsToFailoverClient(t *testing.T, name string, wrapper, sentinel redis.UniversalClient) {
	t.Helper()
	target := New(wrapper, 0, 1).Target()
	if userclient.Unwrap(wrapper) != sentinel || !target.Failover {
		t.Errorf("%s: got a %T, and the target %+v", name, userclient.Unwrap(wrapper), target)
	}
}

// A master behind Sentinel gets a longer quarantine, so no wrapper may hide the Sentinel.
func TestUnwrap(t *testing.T) {
	t.Parallel()
	sentinel := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "m", SentinelAddrs: []string{"127.0.0.1:1"}})
	defer sentinel.Close()
	other := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1"})
	defer other.Close()
	// The nil embedded interface stands in for the methods that a real decorator would implement.
	type decorator struct {
		redis.UniversalClient
		next, spare redis.UniversalClient
	}
	type withNilPointer struct {
		redis.UniversalClient
		next  redis.UniversalClient
		spare *redis.Client
	}
	for name, wrapper := range map[string]redis.UniversalClient{
		"an unexported struct":      struct{ unexportedWrapper }{unexportedWrapper{sentinel}},
		"an unexported pointer":     &struct{ *unexportedWrapper }{&unexportedWrapper{sentinel}},
		"an additional nil pointer": &withNilPointer{next: sentinel, spare: nil},
		"a named field":             &decorator{next: sentinel},
		"a second client":           decorator{UniversalClient: sentinel, spare: other},
	} {
		assertUnwrapsToFailoverClient(t, name, wrapper, sentinel)
	}

	circular := new(decorator)
	circular.next = circular
	for _, opaque := range []redis.UniversalClient{circular, &decorator{next: sentinel, spare: other}, sentinel.WithTimeout(1), nil} {
		if userclient.Unwrap(opaque) != opaque {
			t.Errorf("a %T was mistaken for a wrapper of a %T", opaque, userclient.Unwrap(opaque))
		}
	}
}
