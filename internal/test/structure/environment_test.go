package structure_test

import (
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/require"
)

const cleanenvPackage = "internal/test/cleanenv"

// startsHarmlessPrograms lists the packages whose child processes read no variable that cleanenv removes. The first
// starts only redis-server, and the second only its own test binary.
var startsHarmlessPrograms = []string{"internal/test/process", "internal/test/footprint"}

// systemVariables lists the only variables that non-test code may read although they do not start with REDLOCK_.
var systemVariables = []string{"CI", "NO_COLOR", "PATH", "TERM"}

var (
	commentLine = regexp.MustCompile(`(?m)^\s*//.*`)
	// productVariable matches a string literal or a struct tag with the name of a product variable.
	productVariable = regexp.MustCompile(`"(REDLOCK_\w*)"`)
	// variableRead matches a call or a struct tag that reads a variable.
	variableRead = regexp.MustCompile(`(?:Getenv\(|LookupEnv\(|\benv:)"(\w+)"`)
)

// sourceFile is what the rules for the environment need to know about a Go file.
type sourceFile struct {
	name string
	// code is the content of the file without comment lines.
	code string
	// imports has the directories of this repository's packages, and the import paths of all others.
	imports []string
}

func (f sourceFile) isTest() bool { return strings.HasSuffix(f.name, "_test.go") }

// usesEnvironment reports whether the file names a variable that cleanenv removes, or starts a program that may read one.
func (f sourceFile) usesEnvironment() bool {
	if slices.Contains(f.imports, "os/exec") && !slices.Contains(startsHarmlessPrograms, path.Dir(f.name)) {
		return true
	}
	return slices.ContainsFunc(f.captures(productVariable), cleanenv.Clears)
}

func (f sourceFile) captures(pattern *regexp.Regexp) []string {
	var captured []string
	for _, match := range pattern.FindAllStringSubmatch(f.code, -1) {
		captured = append(captured, match[1])
	}
	return captured
}

// mustReadPackages returns the Go files of each directory, in all modules and for all platforms.
func mustReadPackages(t *testing.T, tree fs.FS) map[string][]sourceFile {
	t.Helper()
	packages := make(map[string][]sourceFile)
	require.NoError(t, fs.WalkDir(tree, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") {
			return err
		}
		text, err := fs.ReadFile(tree, name)
		require.NoError(t, err)
		parsed, err := parser.ParseFile(token.NewFileSet(), name, text, parser.ImportsOnly)
		require.NoError(t, err)
		file := sourceFile{name: name, code: commentLine.ReplaceAllString(string(text), "")}
		for _, spec := range parsed.Imports {
			file.imports = append(file.imports, strings.TrimPrefix(strings.Trim(spec.Path.Value, "\"`"), module+"/"))
		}
		packages[path.Dir(name)] = append(packages[path.Dir(name)], file)
		return nil
	}))
	return packages
}

// filesOfTestBinary returns the files of this repository that are compiled into the test binary of a package.
func filesOfTestBinary(packages map[string][]sourceFile, pkg string) []sourceFile {
	files := slices.Clone(packages[pkg])
	seen := map[string]bool{pkg: true}
	for i := 0; i < len(files); i++ {
		for _, imported := range files[i].imports {
			if !seen[imported] {
				seen[imported] = true
				files = append(files, slices.DeleteFunc(slices.Clone(packages[imported]), sourceFile.isTest)...)
			}
		}
	}
	return files
}

// environmentViolations finds tests that a developer's variables can affect, and code that would change an
// application's environment.
func environmentViolations(packages map[string][]sourceFile) []string {
	var violations []string
	for _, pkg := range slices.Sorted(maps.Keys(packages)) {
		isProtected := pkg == cleanenvPackage
		for _, file := range packages[pkg] {
			if file.isTest() {
				isProtected = isProtected || slices.Contains(file.imports, cleanenvPackage)
			} else {
				violations = append(violations, nonTestViolations(file)...)
			}
		}
		if isProtected || !slices.ContainsFunc(packages[pkg], sourceFile.isTest) {
			continue
		}
		files := filesOfTestBinary(packages, pkg)
		if i := slices.IndexFunc(files, sourceFile.usesEnvironment); i >= 0 {
			const format = "a test file of %s must import _ %q, because %s reads a variable or starts a program"
			violations = append(violations, fmt.Sprintf(format, pkg, module+"/"+cleanenvPackage, files[i].name))
		}
	}
	return violations
}

func nonTestViolations(file sourceFile) []string {
	var violations []string
	if slices.Contains(file.imports, cleanenvPackage) {
		violations = append(violations, file.name+" must not import cleanenv, which is only for test files")
	}
	for _, name := range file.captures(variableRead) {
		if !strings.HasPrefix(name, "REDLOCK_") && !slices.Contains(systemVariables, name) {
			violations = append(violations, file.name+" reads "+name+": start the name with REDLOCK_, so that tests clear it")
		}
	}
	return violations
}

// A variable such as REDLOCK_NODES must not direct any test to a developer's servers.
func TestTestsClearTheEnvironment(t *testing.T) {
	for _, violation := range environmentViolations(mustReadPackages(t, os.DirFS(root))) {
		t.Error(violation)
	}
}

func TestEnvironmentRulesDetectViolations(t *testing.T) {
	const (
		protection = `import _ "` + module + "/" + cleanenvPackage + `"`
		importsB   = `import "` + module + `/b"`
		importsC   = `import "` + module + `/c"`
		reads      = `var nodes = os.Getenv("REDLOCK_NEW")`
	)
	type files map[string]string
	for _, c := range []struct {
		name    string
		files   files
		allowed bool
	}{
		{"no tests", files{"a/a.go": reads}, true},
		{"protected", files{"a/a.go": reads, "a/a_test.go": protection}, true},
		{"unprotected", files{"a/a.go": reads, "a/a_test.go": ""}, false},
		{"struct tag", files{"a/a.go": "type A struct{ B string `env:\"REDLOCK_NEW\"` }", "a/a_test.go": ""}, false},
		{"indirect import", files{"a/a_test.go": importsB, "b/b.go": importsC, "c/c.go": reads}, false},
		{"test of a dependency", files{"a/a_test.go": importsB, "b/b_test.go": protection + ";" + reads}, true},
		{"comment", files{"a/a_test.go": "// " + reads}, true},
		{"child process", files{"a/a_test.go": `import "os/exec"`}, false},
		{"test control", files{"a/a_test.go": `var long = os.Getenv("REDLOCK_TEST_LONG")`}, true},
		{"imported by non-test code", files{"a/a.go": protection}, false},
		{"variable without the prefix", files{"a/a.go": `var url = os.Getenv("REDIS_URL")`}, false},
	} {
		tree := fstest.MapFS{}
		for name, source := range c.files {
			tree[name] = &fstest.MapFile{Data: []byte("package p\n" + source)}
		}
		if violations := environmentViolations(mustReadPackages(t, tree)); (len(violations) == 0) != c.allowed {
			t.Errorf("%s: got violations %q", c.name, violations)
		}
	}
}
