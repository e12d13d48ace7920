package main

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"testing"
	"testing/fstest"
	"time"

	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
)

// sampleModule has a public package whose test covers a generic function of an internal package, but
// never calls that function with equal arguments. The internal package has no tests of its own. It has an untyped
// constant, with which a mutation would not compile.
var sampleModule = fstest.MapFS{
	"go.mod": {Data: []byte("module sample\n\ngo 1.27\n")},
	"internal/order/order.go": {Data: []byte(`package order

func Below[T ~int | ~uint](a, b T) bool { return a < b }
func Next[T ~int | ~uint](a T) T        { return a + 1 }

const largest = 9

var Limit int64 = largest + 1
`)},
	"public/public.go": {Data: []byte(`package public

import "sample/internal/order"

func Grows(n uint) bool { return order.Below(n, order.Next(n)) }
`)},
	"public/public_test.go": {Data: []byte(`package public

import "testing"

func TestGrows(t *testing.T) {
	if !Grows(1) {
		t.Fail()
	}
}
`)},
}

// Packages that a public package imports are mutated too, and each mutation gets the right verdict.
func TestVerdictsInAnImportedPackage(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.CopyFS(".", sampleModule); err != nil {
		t.Fatal(err)
	}
	packages, err := listWithImports([]string{"public"})
	if err != nil {
		t.Fatal(err)
	}
	workDir := t.TempDir()
	mutations, overlay, err := instrument(workDir, packages, everyFile)
	if err != nil {
		t.Fatal(err)
	}
	tests, err := buildTests(workDir, overlay, packages)
	if err != nil {
		t.Fatal(err)
	}
	profileTests(tests)

	var got []string
	for _, m := range mutations {
		result, _ := tryMutation(m, tests, 0)
		got = append(got, fmt.Sprintf("%s: %s, %s", result, m.code, m.kind))
	}
	want := []string{"missed: a < b, at equality", "caught: a, one less"}
	if !slices.Equal(got, want) {
		t.Fatalf("verdicts %q, want %q", got, want)
	}

	// The first test passes with the mutation and uses up the time, so the second one is not started.
	if result, _ := tryMutation(mutations[0], slices.Repeat(tests, 2), time.Microsecond); result != undecided {
		t.Errorf("verdict %s after the time limit, want %s", result, undecided)
	}
}

// New code in the library may have a form for which a mutation does not compile.
func TestLibraryCompilesWithAllMutations(t *testing.T) {
	if os.Getenv("REDLOCK_TEST_LONG") == "" {
		t.Skip("this test compiles the whole library: set REDLOCK_TEST_LONG=1")
	}
	t.Chdir("../../..")
	library, err := listWithImports(publicPackages)
	if err != nil {
		t.Fatal(err)
	}
	_, overlay, err := instrument(t.TempDir(), library, everyFile)
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"build", "-overlay", overlay}
	for _, pkg := range library {
		args = append(args, "./"+pkg.Dir)
	}
	if output, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, output)
	}
}
