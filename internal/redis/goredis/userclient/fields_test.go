package userclient

import (
	"context"
	"fmt"
	"io"
	"net"
	"reflect"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"
)

func failDial(context.Context, string, string) (net.Conn, error) { return nil, io.EOF }

func TestFieldsOfEveryClientAreReadable(t *testing.T) {
	addrs := []string{"127.0.0.1:1"}
	failover := &redis.FailoverOptions{MasterName: "m", SentinelAddrs: addrs, Dialer: failDial}
	for name, client := range map[string]redis.UniversalClient{
		"plain":            redis.NewClient(&redis.Options{Addr: addrs[0], Dialer: failDial}),
		"WithTimeout":      redis.NewClient(&redis.Options{Addr: addrs[0], Dialer: failDial}).WithTimeout(1),
		"failover":         redis.NewFailoverClient(failover),
		"failover cluster": redis.NewFailoverClusterClient(failover),
		"cluster":          redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs, Dialer: failDial}),
		"ring":             redis.NewRing(new(redis.RingOptions)),
	} {
		t.Run(name, func(t *testing.T) {
			if err := CheckHookFields(client); err != nil {
				t.Error(err)
			}
			hooksBefore := len(Hooks(client))
			client.AddHook(NoHook{})
			if len(Hooks(client)) != hooksBefore+1 {
				t.Error("the added hook was not found")
			}
			if pipeliner := autoPipelinerOf(client); pipeliner != nil && Unwrap(pipeliner) != client {
				t.Error("the client inside an AutoPipeliner was not found")
			}
			isClosed := ClosedCheck(client)
			if isClosed() {
				t.Error("an open client counts as closed")
			}
			_ = client.Close()
			if !isClosed() {
				t.Error("a closed client counts as open")
			}
		})
	}
}

// autoPipelinerOf returns nil if the client or this version of go-redis has no AutoPipeliner.
func autoPipelinerOf(client redis.UniversalClient) redis.UniversalClient {
	method := reflect.ValueOf(client).MethodByName("AutoPipeline")
	if !method.IsValid() {
		return nil
	}
	pipeliner := method.Call(nil)[0]
	if pipeliner.IsNil() {
		return nil
	}
	return pipeliner.Interface().(redis.UniversalClient)
}

// The fields of a zero Client are behind a nil pointer, so it stands in for a go-redis that has renamed them.
func TestUnreadableFieldsAreReported(t *testing.T) {
	client := new(redis.Client)
	if ClosedCheck(client)() {
		t.Error("the client counts as closed")
	}
	err := CheckHookFields(client)
	for _, text := range []string{"the hooks", redis.Version()} {
		if !strings.Contains(fmt.Sprint(err), text) {
			t.Errorf("got %v, want it to mention %q", err, text)
		}
	}
	if err := CheckHookFields(struct{ redis.UniversalClient }{}); err != nil {
		t.Errorf("an application's own client type: %v", err)
	}
}

func TestFieldsOfAnotherTypeAreNotRead(t *testing.T) {
	type otherMutex struct {
		mu     sync.Mutex
		closed bool
	}
	type otherFlags struct {
		mu              sync.RWMutex
		closed, _closed uint8
	}
	for name, owner := range map[string]reflect.Value{
		"another mutex": reflect.ValueOf(&otherMutex{mu: sync.Mutex{}, closed: true}),
		"other flags":   reflect.ValueOf(&otherFlags{mu: sync.RWMutex{}, closed: 1, _closed: 1}),
		"no fields":     reflect.ValueOf(new(struct{})),
		"no struct":     {},
	} {
		if guardedClosedCheck(owner)() || poolClosedCheck(owner)() {
			t.Errorf("%s: the fields were accepted", name)
		}
	}
}
