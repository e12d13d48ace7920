// Package arrows_test keeps the structure of this repository: who may import whom, where key names are
// spelled, and how public types are defined. The rules for imports are in map_test.go. The package has no code besides
// these tests.
package arrows_test

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/quorumlock/redlock/internal/protocol"
)

const (
	module  = "github.com/quorumlock/redlock"
	goRedis = "github.com/redis/go-redis/v9"
	root    = "../../.."
)

// structureFaults returns every violation of the rules in a tree of files.
func structureFaults(t *testing.T, tree fs.FS) []string {
	t.Helper()
	var faults []string
	packages := make(map[string]bool)
	err := fs.WalkDir(tree, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}
		source, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		packages[path.Dir(name)] = true
		faults = append(faults, importFaults(name, file)...)
		faults = append(faults, keyNameFaults(name, file)...)
		faults = append(faults, publicTypeFaults(name, file)...)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for pkg := range packages {
		if advice := placementFault(pkg); advice != "" {
			faults = append(faults, pkg+" is not on the map: "+advice)
		}
	}
	return faults
}

func importFaults(name string, file *ast.File) []string {
	var faults []string
	for _, spec := range file.Imports {
		imported := strings.Trim(spec.Path.Value, "\"`")
		if rule := importFault(path.Dir(name), imported); rule != "" {
			faults = append(faults, fmt.Sprintf("%s must not import %s: %s", name, imported, rule))
		}
	}
	return faults
}

// keyNameLiteral matches a string literal that spells a key or channel of the library. Error texts differ by
// a blank after the colon.
var keyNameLiteral = regexp.MustCompile("^[\"`](redlock:[^ ]+|.*:permit(:.*)?)[\"`]$")

// keyNameFaults finds key and channel names that are spelled outside internal/keyspace.
func keyNameFaults(name string, file *ast.File) []string {
	pkg := path.Dir(name)
	if !isProduct(pkg) || pkg == "internal/keyspace" {
		return nil
	}
	var faults []string
	ast.Inspect(file, func(n ast.Node) bool {
		literal, ok := n.(*ast.BasicLit)
		if !ok {
			return true
		}
		// The markers look like keys, but are values.
		isMarker := strings.Contains(literal.Value, protocol.ReadersMarker) || strings.Contains(literal.Value, protocol.BarrierMarker)
		if keyNameLiteral.MatchString(literal.Value) && !isMarker {
			faults = append(faults, fmt.Sprintf("%s spells the name %s: take it from internal/keyspace", name, literal.Value))
		}
		return true
	})
	return faults
}

// publicTypeFaults finds public types that are defined as a type of an internal package. For such a type, go doc
// shows only a name that users cannot import. Aliases are allowed, because package node needs them.
func publicTypeFaults(name string, file *ast.File) []string {
	if isInternal(name) {
		return nil
	}
	var faults []string
	ast.Inspect(file, func(n ast.Node) bool {
		spec, ok := n.(*ast.TypeSpec)
		if !ok {
			return true
		}
		isAlias := spec.Assign.IsValid()
		if spec.Name.IsExported() && !isAlias && isInternal(importPathOf(spec.Type, file)) {
			faults = append(faults, fmt.Sprintf("%s defines %s as an internal type: see internal/opaque", name, spec.Name))
		}
		return false
	})
	return faults
}

// importPathOf returns the path of the imported package that declares a type, or "" if the type is not imported.
func importPathOf(typeExpr ast.Expr, file *ast.File) string {
	qualifier, _, _ := strings.Cut(types.ExprString(typeExpr), ".")
	for _, spec := range file.Imports {
		imported := strings.Trim(spec.Path.Value, "\"`")
		localName := path.Base(imported)
		if spec.Name != nil {
			localName = spec.Name.Name
		}
		if localName == qualifier {
			return imported
		}
	}
	return ""
}

func isInternal(path string) bool { return slices.Contains(strings.Split(path, "/"), "internal") }

func TestStructure(t *testing.T) {
	for _, layer := range layers {
		for _, pkg := range layer {
			if _, err := os.Stat(path.Join(root, pkg)); err != nil {
				t.Errorf("the map names a package that does not exist: %v", err)
			}
		}
	}
	for _, fault := range structureFaults(t, os.DirFS(root)) {
		t.Error(fault)
	}
}

// Each rule can fail, and allows what it should.
func TestPlantedFaults(t *testing.T) {
	imports := func(path string) string { return fmt.Sprintf("import %q", path) }
	ours := func(pkg string) string { return imports(module + "/" + pkg) }
	for _, c := range []struct {
		file, source string
		fine         bool
	}{
		{"quorum/a.go", imports("osmosis.example/x"), true},
		{"quorum/a.go", imports("math/rand/v2"), false},
		{"quorum/a_test.go", imports("net"), true},
		{"internal/locker/waiting/nodeview/a.go", imports("sync"), false},
		{"node/a.go", imports(goRedis), true},
		{"node/sub/a.go", ours("redlock"), false},
		{"multilock/a.go", imports(goRedis), false},
		{"redlocktest/a.go", ours("node"), false},
		{"otel/a.go", ours("node"), false},
		{"new/a.go", ours("redlock"), false},
		{"internal/locker/held/a.go", ours("internal/locker/claim"), true},
		{"internal/locker/claim/a.go", ours("internal/locker/held"), false},
		{"internal/locker/fleet/a.go", ours("internal/locker/subscriptions"), false},
		{"internal/locker/held/a.go", ours("internal/test/model"), false},
		{"internal/locker/held/a.go", ours("internal/redis/wire"), false},
		{"internal/redis/transport/a.go", imports(goRedis), false},
		{"internal/locker/claim/a.go", ours("internal/redis/goredis"), false},
		{"internal/locker/held/a.go", ours("node"), true},
		{"internal/locker/held/a.go", ours("internal/redis/address"), false},
		{"internal/redis/wire/a.go", ours("internal/protocol"), true},
		{"internal/redis/wire/a.go", ours("internal/locker/bootclock"), false},
		{"internal/redis/address/addresstest/a.go", ours("internal/locker/bootclock"), false},
		{"internal/redis/transport/a.go", ours("internal/redis/wire"), true},
		{"multilock/a.go", ours("internal/redis/goredis"), false},
		{"internal/protocol/a.go", ours("internal/locker/tokens"), false},
		{"internal/protocol/a.go", ours("internal/redis/goredis/neweroptions"), false},
		{"node/a.go", ours("internal/redis/transport"), true},
		{"node/a.go", ours("internal/locker/event"), false},
		{"redlock/a.go", ours("internal/redis/address"), true},
		{"redlock/a.go", ours("internal/redis/transport/ledger"), false},
		{"internal/redis/transport/ledger/a.go", imports("sync"), false},
		{"internal/locker/unlisted/a.go", "", false},
		{"internal/unlisted/a.go", "", false},
		{"cmd/redlock/internal/execcmd/a.go", ours("cmd/redlock/internal/cli"), true},
		{"cmd/redlock/internal/execcmd/a.go", ours("cmd/redlock/internal/listcmd"), false},
		{"redlock/a.go", `const a = "redlock: an error"`, true},
		{"redlock/a.go", `const a = "redlock:queue:"`, false},
		{"internal/keyspace/a.go", `const a = "redlock:queue:"`, true},
		{"redlock/a.go", ours("internal/locker/held") + "; type A held.Handle", false},
		{"redlock/a.go", `import h "` + module + `/internal/locker/held"; type A h.Generic[int]`, false},
		{"redlock/a.go", ours("internal/locker/held") + "; type A struct{ h *held.Handle }", true},
		{"redlock/a.go", ours("internal/locker/held") + "; type a held.Handle", true},
		{"redlock/a.go", imports("time") + "; type A time.Duration", true},
		{"node/a.go", ours("internal/protocol") + "; type A = protocol.Op", true},
		{"internal/locker/engine/a.go", ours("internal/locker/held") + "; type A held.Handle", true},
	} {
		tree := fstest.MapFS{c.file: {Data: []byte("package a\n" + c.source)}}
		if faults := structureFaults(t, tree); (len(faults) == 0) != c.fine {
			t.Errorf("%s with %.60q: %q", c.file, c.source, faults)
		}
	}
}

// A row in layers is not enough for a new internal package: it must also be in one of the halves.
func TestListedPackageOutsideBothHalvesIsRejected(t *testing.T) {
	original := layers
	t.Cleanup(func() { layers = original })
	layers = append(slices.Clone(layers), []string{"internal/stray"})

	tree := fstest.MapFS{"internal/stray/a.go": {Data: []byte("package stray")}}
	if faults := structureFaults(t, tree); len(faults) != 1 {
		t.Errorf("got faults %q, want one for the location of internal/stray", faults)
	}
}

// CONTRIBUTING.md describes every package of the library, and every path that it names exists.
func TestContributingShowsTheMap(t *testing.T) {
	text, err := os.ReadFile(path.Join(root, "CONTRIBUTING.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, pkg := range slices.Concat(layers...) {
		if !bytes.Contains(text, []byte("`"+pkg+"/`")) && !strings.HasPrefix(pkg, "internal/locker/waiting/") {
			t.Errorf("CONTRIBUTING.md does not describe `%s/`", pkg)
		}
	}
	quotedPath := regexp.MustCompile("`([a-z.]+/[a-z_./]*)`")
	for _, match := range quotedPath.FindAllSubmatch(text, -1) {
		named := string(match[1])
		if _, isRootFolder := mayImport[rootFolder(named)]; !isRootFolder {
			continue
		}
		if _, err := os.Stat(path.Join(root, named)); err != nil {
			t.Errorf("CONTRIBUTING.md names %s, which does not exist", named)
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
