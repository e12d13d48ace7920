//go:build newestgoredis

package redlock_test

import (
	"testing"
	"testing/synctest"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func init() {
	inNewerWrappers = inAutoPipeliners
}

func inAutoPipeliners(client redis.UniversalClient) (all []redis.UniversalClient) {
	for _, wrap := range []func() (*redis.AutoPipeliner, error){client.AutoPipeline, client.AsyncAutoPipeline} {
		pipeliner, err := wrap()
		if err == nil { // A Ring has none.
			all = append(all, pipeliner, embeddingClient{pipeliner})
		}
	}
	return all
}

func TestClientTypeMultiDB(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 2, redlocktest.Piped())
		first := fleet.Node(0).Options()
		multiDB, err := redis.NewMultiDBClient(t.Context(), &redis.MultiDBOptions{
			Clients: []redis.MultiDBClientConfig{{Options: first, Weight: 1}, {Options: fleet.Node(1).Options(), Weight: 0.5}},
		})
		if err != nil {
			t.Fatal(err)
		}
		weak := []redlock.Option{redlock.WithoutRestartGuard(), redlock.WithoutFencing()}
		assertNewResult(t, multiDB, weak, "a MultiDBClient fails over")
	})
}
