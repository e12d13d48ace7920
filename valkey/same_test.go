package redlockvalkey_test

import (
	"flag"
	"fmt"
	"go/format"
	"os"
	"strings"
	"testing"
)

var write = flag.Bool("write", false, "regenerate the files from ../rueidis")

// toValkey converts the source of the rueidis module. valkey-go has the same API under different names.
var toValkey = strings.NewReplacer(
	"github.com/redis/rueidis", "github.com/valkey-io/valkey-go",
	"redlock/rueidis", "redlock/valkey",
	"rueidis.IsRedisNil", "valkey.IsValkeyNil",
	"rueidis.IsRedisErr", "valkey.IsValkeyErr",
	"rueidis.RedisResult", "valkey.ValkeyResult",
	"rueidis.RedisError", "valkey.ValkeyError",
	"Package redlockrueidis uses rueidis", "Package redlockvalkey uses valkey-go",
	"redlockrueidis", "redlockvalkey",
	"with rueidis.", "with valkey-go.",
	"rueidis asks", "valkey-go asks",
	"of rueidis ", "of valkey-go ",
	"rueidis", "valkey",
)

// generatedHeader starts each generated file. The blank line keeps it out of the package documentation.
const generatedHeader = "// Code generated from ../rueidis/%s by \"go test -run Same -write\". DO NOT EDIT.\n\n"

// The generated files in this module must be up to date with their sources in ../rueidis.
func TestSameAsRueidis(t *testing.T) {
	files := []string{
		"borrowed.go", "client.go", "duplex.go", "options.go", "pool.go", "replies.go", "reset.go", "results.go", "setup.go", "writes.go",
		"borrowed_test.go", "client_test.go", "example_test.go", "failover_test.go", "options_test.go", "pool_test.go",
		"replies_test.go", "sentinel_test.go", "setup_test.go", "writes_test.go",
	}
	for _, file := range files {
		source, err := os.ReadFile("../rueidis/" + file)
		if err != nil {
			t.Fatal(err)
		}
		text, err := format.Source([]byte(toValkey.Replace(string(source))))
		if err != nil {
			t.Fatal(err)
		}
		want := fmt.Sprintf(generatedHeader, file) + string(text)
		if *write {
			if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := os.ReadFile(file); err != nil || string(got) != want {
			t.Errorf("%s is out of date with ../rueidis: run go test -run Same -write (%v)", file, err)
		}
	}
}
