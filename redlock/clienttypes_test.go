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

// inNewerWrappers returns the client inside the wrappers that the oldest go-redis lacks. newest_test.go sets it.
var inNewerWrappers = func(redis.UniversalClient) []redis.UniversalClient { return nil }

// embeddingClient is an application's wrapper.
type embeddingClient struct{ redis.UniversalClient }

// withWrappers returns the client, and the same inside each kind of wrapper.
func withWrappers(client redis.UniversalClient) []redis.UniversalClient {
	all := []redis.UniversalClient{client, embeddingClient{client}, &struct{ embeddingClient }{embeddingClient{client}}}
	return append(all, inNewerWrappers(client)...)
}

// assertNewResult calls New with the client in each wrapper, and then closes the client. It expects an ErrConfig that contains refusal, or no ErrConfig if refusal is empty.
func assertNewResult(t *testing.T, client redis.UniversalClient, options []redlock.Option, refusal string) {
	t.Helper()
	defer client.Close()
	for _, wrapped := range withWrappers(client) {
		locker, err := redlock.New([]redis.UniversalClient{wrapped}, options...)
		if err == nil {
			_ = locker.Close()
		}
		refused := errors.Is(err, redlock.ErrConfig) && strings.Contains(fmt.Sprint(err), refusal)
		if refused != (refusal != "") {
			t.Errorf("%T as %T: got %v, want %q", client, wrapped, err, refusal)
		}
	}
}

func TestClientTypes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 1, redlocktest.Piped())
		first := fleet.Node(0).Options()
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
			{cluster(), weak[:1], "a ClusterClient used as a single node"},
			{cluster(), weak[1:], "a ClusterClient used as a single node"},
			{routed, nil, "use redis.NewFailoverClient"},
			{ring, weak, "a Ring shards"},
		} {
			assertNewResult(t, c.client, c.options, c.refusal)
		}
	})
}

// When go-redis gets another client type, decide in checkClient whether it is one master, and
// add it to classified, with a test.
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
	isUnclassified := func(name string) bool { return !slices.Contains(classified, name) }
	if len(found) == 0 || slices.ContainsFunc(found, isUnclassified) {
		t.Errorf("go-redis has the client types %v, but %v are classified", found, classified)
	}
}
