package neweroptions

import (
	"testing"

	"github.com/redis/go-redis/v9"

	_ "github.com/quorumlock/redlock/internal/test/nodns"
)

// The fields of this test are in every version of go-redis, so it also runs with the one in go.mod.
func TestOnlyAFieldOfTheRightNameAndTypeIsChanged(t *testing.T) {
	options := &redis.Options{DB: 1, PoolSize: 2, ClientName: "c"}
	*field[int](options, "DB") = 3
	*field[bool](options, "PoolSize") = true
	*field[int](options, "NoSuchField") = 4
	clearFields(options, "NoSuchField", "ClientName")
	if options.DB != 3 || options.PoolSize != 2 || options.ClientName != "" {
		t.Errorf("DB is %d, PoolSize %d and ClientName %q; want 3, 2 and none", options.DB, options.PoolSize, options.ClientName)
	}
}
