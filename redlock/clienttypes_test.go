package redlock_test

import (
	"errors"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// embeddingClient is a program's wrapper.
type embeddingClient struct{ redis.UniversalClient }

// withWrappers returns the client, and the same inside each kind of wrapper.
func withWrappers(client redis.UniversalClient) []redis.UniversalClient {
	all := []redis.UniversalClient{client, embeddingClient{client}, &struct{ embeddingClient }{embeddingClient{client}}}
	for _, wrap := range []func() (*redis.AutoPipeliner, error){client.AutoPipeline, client.AsyncAutoPipeline} {
		pipeliner, err := wrap()
		if err == nil { // A Ring has none.
			all = append(all, pipeliner, embeddingClient{pipeliner})
		}
	}
	return all
}

func TestClientTypes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 2, redlocktest.Piped())
		first := fleet.Node(0).Options()
		multiDB, err := redis.NewMultiDBClient(t.Context(), &redis.MultiDBOptions{
			Clients: []redis.MultiDBClientConfig{{Options: first, Weight: 1}, {Options: fleet.Node(1).Options(), Weight: 0.5}},
		})
		if err != nil {
			t.Fatal(err)
		}
		cluster := func() redis.UniversalClient {
			return redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{first.Addr}, Dialer: first.Dialer})
		}
		ring := redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"a": first.Addr}, Dialer: first.Dialer})
		routed := redis.NewUniversalClient(&redis.UniversalOptions{Addrs: []string{first.Addr}, Dialer: first.Dialer, MasterName: "m", RouteRandomly: true})
		weak := []redlock.Option{redlock.WithoutRestartGuard(), redlock.WithoutFencing()}

		for _, c := range []struct {
			client  redis.UniversalClient
			options []redlock.Option
			refusal string // It is empty if the client is accepted.
		}{
			{redis.NewClient(first), nil, ""},
			{cluster(), weak, ""},
			{cluster(), weak[:1], "a Cluster client needs"},
			{cluster(), weak[1:], "a Cluster client needs"},
			{routed, nil, "use redis.NewFailoverClient"},
			{ring, weak, "a Ring spreads"},
			{multiDB, weak, "a MultiDBClient moves"},
		} {
			for _, client := range withWrappers(c.client) {
				locker, err := redlock.New([]redis.UniversalClient{client}, c.options...)
				if err == nil {
					_ = locker.Close()
				}
				refused := errors.Is(err, redlock.ErrConfig) && strings.Contains(fmt.Sprint(err), c.refusal)
				if refused != (c.refusal != "") {
					t.Errorf("%T as %T: got %v, want %q", c.client, client, err, c.refusal)
				}
			}
			_ = c.client.Close()
		}
	})
}

// When go-redis gets another client type, decide in checkClient whether it is one master, and
// add it here and to TestClientTypes.
func TestEveryClientTypeIsClassified(t *testing.T) {
	classified := []string{"AutoPipeliner", "Client", "ClusterClient", "MultiDBClient", "Ring"}

	compiled := func(path string) (io.ReadCloser, error) {
		file, err := exec.Command("go", "list", "-export", "-f", "{{.Export}}", path).Output()
		if err != nil {
			return nil, err
		}
		return os.Open(strings.TrimSpace(string(file)))
	}
	goRedis, err := importer.ForCompiler(token.NewFileSet(), "gc", compiled).Import("github.com/redis/go-redis/v9")
	if err != nil {
		t.Fatal(err)
	}
	scope := goRedis.Scope()
	universal := scope.Lookup("UniversalClient").Type().Underlying().(*types.Interface)
	var found []string
	for _, name := range scope.Names() {
		declared, isType := scope.Lookup(name).(*types.TypeName)
		if isType && types.Implements(types.NewPointer(declared.Type()), universal) {
			found = append(found, name)
		}
	}
	if !slices.Equal(found, classified) {
		t.Errorf("go-redis has the client types %v, but %v are classified", found, classified)
	}
}
