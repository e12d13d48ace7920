// Package arrows_test keeps the one direction of data in this repository: who may
// import whom. It has no code of its own, only these tests.
package arrows_test

import (
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

const (
	module  = "github.com/quorumlock/redlock"
	goRedis = "github.com/redis/go-redis/v9"
	root    = "../.."
)

// mayImport has a row for each folder at the root, nested modules too: the other
// folders that its source may import, and whether go-redis. Tests are free.
var mayImport = map[string]string{
	"quorum":      "",
	"node":        "quorum go-redis",
	"redlock":     "node quorum internal go-redis", // New takes clients
	"multilock":   "redlock internal",
	"leader":      "redlock internal go-redis", // the store that FenceRedis writes to
	"gocron":      "redlock",
	"otel":        "redlock",
	"prometheus":  "redlock",
	"rueidis":     "redlock node",
	"valkey":      "redlock node",
	"redlocktest": "go-redis",
	"internal":    "node quorum redlocktest",
	"chaos":       "redlock multilock node quorum redlocktest internal go-redis",
	"docker":      "chaos", // the image that chaos builds
	"cmd":         "chaos redlock multilock node quorum redlocktest internal go-redis",
	"bench":       "chaos redlock multilock node redlocktest internal go-redis",
	"examples":    "redlock multilock leader gocron prometheus redlocktest go-redis",
}

// impure is what the decision core does without.
var impure = []string{"context", "crypto/rand", "math/rand", "net", "os", "sync"}

func allowed(folder, path string) bool {
	under := func(p string) bool { return path == p || strings.HasPrefix(path, p+"/") }
	may := strings.Fields(mayImport[folder])
	switch {
	case under(module):
		target, _, _ := strings.Cut(strings.TrimPrefix(path, module+"/"), "/")
		return target == folder || slices.Contains(may, target)
	case under(goRedis):
		return slices.Contains(may, "go-redis")
	}
	return folder != "quorum" || !slices.ContainsFunc(impure, under)
}

// bringsIO reports whether a file of the waiting machine imports what it must do without. Its
// random numbers are seeded, so math/rand is fine.
func bringsIO(file, path string) bool {
	return strings.HasPrefix(file, "internal/waiting/") && path != "math/rand" && slices.Contains(impure, path)
}

// forbidden lists the imports in a tree that break a rule.
func forbidden(t *testing.T, tree fs.FS) (faults []string) {
	t.Helper()
	err := fs.WalkDir(tree, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}
		text, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.ImportsOnly)
		folder, _, _ := strings.Cut(name, "/")
		for _, spec := range file.Imports {
			if path := strings.Trim(spec.Path.Value, "\"`"); !allowed(folder, path) || bringsIO(name, path) {
				faults = append(faults, name+" must not import "+path)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return faults
}

func TestArrows(t *testing.T) {
	if _, err := os.Stat(root + "/quorum"); err != nil {
		t.Fatal(err)
	}
	for _, fault := range forbidden(t, os.DirFS(root)) {
		t.Error(fault)
	}
}

// The check can fail.
func TestPlanted(t *testing.T) {
	for _, c := range []struct {
		file, path string
		fine       bool
	}{
		{"quorum/a.go", "osmosis.example/x", true},
		{"quorum/a.go", "math/rand/v2", false},
		{"quorum/a_test.go", "net", true},
		{"internal/waiting/a.go", "sync", false},
		{"node/a.go", goRedis, true},
		{"node/sub/a.go", module + "/redlock", false},
		{"multilock/a.go", goRedis, false},
		{"redlocktest/a.go", module + "/node", false},
		{"gocron/a.go", module + "/node", false},
		{"new/a.go", module + "/redlock", false},
	} {
		tree := fstest.MapFS{c.file: {Data: fmt.Appendf(nil, "package a\nimport _ %q", c.path)}, "gocron/go.mod": {}}
		if faults := forbidden(t, tree); (len(faults) == 0) != c.fine {
			t.Errorf("%s with import %s: %q", c.file, c.path, faults)
		}
	}
}

// A program that imports redlock compiles go-redis, what that needs, and nothing else from outside.
func TestShortDependencyList(t *testing.T) {
	ours, needed := modulesOf(t, module+"/redlock"), modulesOf(t, goRedis)
	if extra := slices.DeleteFunc(ours, func(m string) bool { return slices.Contains(needed, m) }); !slices.Equal(extra, []string{module}) {
		t.Errorf("beside go-redis, importing redlock compiles %q", extra)
	}
}

func modulesOf(t *testing.T, pkg string) []string {
	t.Helper()
	out, err := exec.Command("go", "list", "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}", pkg).Output()
	if err != nil {
		t.Fatalf("go list %s: %v", pkg, err)
	}
	return slices.Compact(slices.Sorted(strings.FieldsSeq(string(out))))
}
