// Package structure_test enforces the structure of this repository: which packages may import each other, where key
// names are defined, and how public types are declared. The import rules are in rules_test.go.
package structure_test

import (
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
	"github.com/quorumlock/redlock/internal/test/require"
)

const (
	module  = "github.com/quorumlock/redlock"
	goRedis = "github.com/redis/go-redis/v9"
	root    = "../../.."
)

// structureViolations returns every violation of the rules in a tree of files.
func structureViolations(t *testing.T, tree fs.FS) []string {
	t.Helper()
	var violations []string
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
		violations = append(violations, importViolations(name, file)...)
		violations = append(violations, keyNameViolations(name, file)...)
		violations = append(violations, publicTypeViolations(name, file)...)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for pkg := range packages {
		if advice := placementViolation(pkg); advice != "" {
			violations = append(violations, pkg+" is not covered by the import rules: "+advice)
		}
	}
	return violations
}

func importViolations(name string, file *ast.File) []string {
	var violations []string
	for _, spec := range file.Imports {
		imported := strings.Trim(spec.Path.Value, "\"`")
		if rule := importViolation(path.Dir(name), imported); rule != "" {
			violations = append(violations, fmt.Sprintf("%s must not import %s: %s", name, imported, rule))
		}
	}
	return violations
}

// keyNameLiteral matches a string literal that names a key or channel of the library. Error texts differ by
// a space after the colon.
var keyNameLiteral = regexp.MustCompile("^[\"`](redlock:[^ ]+|.*:permit(:.*)?)[\"`]$")

// keyNameViolations finds key and channel names that are hard-coded outside internal/keyspace.
func keyNameViolations(name string, file *ast.File) []string {
	pkg := path.Dir(name)
	if !isProduct(pkg) || pkg == "internal/keyspace" {
		return nil
	}
	var violations []string
	ast.Inspect(file, func(n ast.Node) bool {
		literal, ok := n.(*ast.BasicLit)
		if !ok {
			return true
		}
		// The markers look like keys, but are values.
		isMarker := strings.Contains(literal.Value, protocol.ReadersMarker) || strings.Contains(literal.Value, protocol.BarrierMarker)
		if keyNameLiteral.MatchString(literal.Value) && !isMarker {
			violations = append(violations, fmt.Sprintf("%s hard-codes the name %s: take it from internal/keyspace", name, literal.Value))
		}
		return true
	})
	return violations
}

// publicTypeViolations finds public types that are defined as a type of an internal package. For such a type, go doc
// shows only a name that users cannot import. Aliases are allowed, because package node needs them.
func publicTypeViolations(name string, file *ast.File) []string {
	if isInternal(name) {
		return nil
	}
	var violations []string
	ast.Inspect(file, func(n ast.Node) bool {
		spec, ok := n.(*ast.TypeSpec)
		if !ok {
			return true
		}
		isAlias := spec.Assign.IsValid()
		if spec.Name.IsExported() && !isAlias && isInternal(importPathOf(spec.Type, file)) {
			violations = append(violations, fmt.Sprintf("%s defines %s as an internal type: see internal/opaque", name, spec.Name))
		}
		return false
	})
	return violations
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

// The source tree must follow the rules in rules_test.go, which mainly restrict what each package may import.
func TestStructure(t *testing.T) {
	for _, layer := range layers {
		for _, pkg := range layer {
			if _, err := os.Stat(path.Join(root, pkg)); err != nil {
				t.Errorf("layers lists a package that does not exist: %v", err)
			}
		}
	}
	for _, violation := range structureViolations(t, os.DirFS(root)) {
		t.Error(violation)
	}
}

// Each row adds one file to an empty tree, to show that a rule rejects a violation or accepts valid code.
func TestRulesDetectViolations(t *testing.T) {
	imports := func(path string) string { return fmt.Sprintf("import %q", path) }
	ours := func(pkg string) string { return imports(module + "/" + pkg) }
	for _, c := range []struct {
		file, source string
		allowed      bool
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
		{"internal/redis/transport/a.go", ours("internal/redis/goredis/resp"), false},
		{"internal/locker/held/a.go", ours("node"), false},
		{"internal/locker/held/a.go", ours("internal/nodeapi"), true},
		{"internal/locker/engine/a.go", ours("internal/redis/transport"), false},
		{"internal/nodeapi/a.go", ours("internal/redis/driver"), false},
		{"internal/locker/held/a.go", ours("internal/redis/address"), false},
		{"internal/redis/wire/a.go", ours("internal/protocol"), true},
		{"internal/redis/wire/a.go", ours("internal/locker/bootclock"), false},
		{"internal/redis/transport/a.go", ours("internal/redis/wire"), true},
		{"multilock/a.go", ours("internal/redis/goredis"), false},
		{"internal/protocol/a.go", ours("internal/locker/tokens"), false},
		{"internal/protocol/a.go", ours("internal/redis/goredis/neweroptions"), false},
		{"node/a.go", ours("internal/redis/driver"), true},
		{"node/a.go", ours("internal/redis/transport"), false},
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
		if violations := structureViolations(t, tree); (len(violations) == 0) != c.allowed {
			t.Errorf("%s with %.60q: %q", c.file, c.source, violations)
		}
	}
}

// A row in layers is not enough for a new internal package: it must also be in one of the two halves, internal/locker
// or internal/redis.
func TestListedPackageOutsideBothHalvesIsRejected(t *testing.T) {
	original := layers
	t.Cleanup(func() { layers = original })
	layers = append(slices.Clone(layers), []string{"internal/stray"})

	tree := fstest.MapFS{"internal/stray/a.go": {Data: []byte("package stray")}}
	if violations := structureViolations(t, tree); len(violations) != 1 {
		t.Errorf("got violations %q, want one for the location of internal/stray", violations)
	}
}

// The architecture page must describe every package of the library, and the contributor docs must name only paths that
// exist.
func TestContributorDocsMatchTheTree(t *testing.T) {
	const architecturePage = "docs/internals/architecture.md"
	architecture := mustReadPage(t, architecturePage)
	for _, pkg := range slices.Concat(layers...) {
		if !strings.Contains(architecture, "`"+pkg+"/`") && !strings.HasPrefix(pkg, "internal/locker/waiting/") {
			t.Errorf("%s does not describe `%s/`", architecturePage, pkg)
		}
	}
	quotedPath := regexp.MustCompile("`([a-z.]+/[a-z_./]*)`")
	pages := []string{"CONTRIBUTING.md", architecturePage, "docs/internals/testing.md", "docs/internals/releasing.md"}
	for _, page := range pages {
		for _, match := range quotedPath.FindAllStringSubmatch(mustReadPage(t, page), -1) {
			named := match[1]
			if _, isTopLevelDir := mayImport[topLevelDir(named)]; !isTopLevelDir {
				continue
			}
			if _, err := os.Stat(path.Join(root, named)); err != nil {
				t.Errorf("%s names %s, which does not exist", page, named)
			}
		}
	}
}

func mustReadPage(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(path.Join(root, name))
	require.NoError(t, err)
	return string(text)
}

// An application that imports redlock compiles no third-party code except go-redis and its dependencies.
func TestShortDependencyList(t *testing.T) {
	ours, needed := modulesOf(t, module+"/redlock"), modulesOf(t, goRedis)
	if extra := slices.DeleteFunc(ours, func(m string) bool { return slices.Contains(needed, m) }); !slices.Equal(extra, []string{module}) {
		t.Errorf("in addition to go-redis, importing redlock compiles %q", extra)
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
