package redlockvalkey_test

import (
	"flag"
	"fmt"
	"go/format"
	"os"
	"strings"
	"testing"
)

var write = flag.Bool("write", false, "make the files anew")

// valkey-go is rueidis under other names, and so are these files.
var names = strings.NewReplacer(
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

// generatedMark begins each copy. Its empty line keeps it out of the package's documentation.
const generatedMark = "// Code generated from ../rueidis/%s by \"go test -run Same -write\". DO NOT EDIT.\n\n"

func TestSameAsRueidis(t *testing.T) {
	files := []string{
		"borrowed.go", "client.go", "duplex.go", "options.go", "replies.go", "reset.go", "results.go", "setup.go", "writes.go",
		"borrowed_test.go", "client_test.go", "options_test.go", "replies_test.go", "sentinel_test.go", "setup_test.go", "writes_test.go",
	}
	for _, file := range files {
		theirs, err := os.ReadFile("../rueidis/" + file)
		if err != nil {
			t.Fatal(err)
		}
		text, err := format.Source([]byte(names.Replace(string(theirs))))
		if err != nil {
			t.Fatal(err)
		}
		want := fmt.Sprintf(generatedMark, file) + string(text)
		if *write {
			if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := os.ReadFile(file); err != nil || string(got) != want {
			t.Errorf("%s is not what ../rueidis has: run go test -run Same -write (%v)", file, err)
		}
	}
}
