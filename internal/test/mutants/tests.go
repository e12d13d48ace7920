package main

import (
	"cmp"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// test is one top-level test, fuzz test or example in a binary that contains all mutations.
type test struct {
	// dir is the directory of the test's package, in which the test runs.
	dir string
	// binary is the path of the compiled tests of the package.
	binary string
	name   string
	// passes is true if the test passes without a mutation.
	passes bool
	// reachedMutations are the numbers of the mutations whose switches the test reaches.
	reachedMutations []string
	// cpuTime is the processor time that the test takes without a mutation.
	cpuTime time.Duration
	// timeout is the time after which the test counts as hanging, and so as failed.
	timeout time.Duration
}

func (t *test) String() string { return t.dir + "." + t.name }

// verdict is the result of trying the tests with one mutation.
type verdict string

const (
	// caught means that a test fails with the mutation.
	caught verdict = "caught"
	// missed means that all tests pass with the mutation.
	missed verdict = "missed"
	// undecided means that the time for the mutation ran out before all tests were tried.
	undecided verdict = "undecided"
)

// buildTests compiles the tests of the packages with the overlay, and lists them.
func buildTests(workDir, overlay string, packages []goPackage) ([]*test, error) {
	var tests []*test
	built := map[string]bool{}
	for i, pkg := range packages {
		if !pkg.hasTests() || built[pkg.Dir] {
			continue
		}
		built[pkg.Dir] = true
		binary := filepath.Join(workDir, fmt.Sprint(i, ".test"))
		build := exec.Command("go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", binary, "./"+pkg.Dir)
		if output, err := build.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("build of %s: %w\n%s", pkg.Dir, err, output)
		}
		names, err := listTests(binary, pkg.Dir)
		if err != nil {
			return nil, fmt.Errorf("list of the tests of %s: %w", pkg.Dir, err)
		}
		for _, name := range names {
			if name != *skippedTest {
				tests = append(tests, &test{dir: pkg.Dir, binary: binary, name: name, timeout: 10 * time.Minute})
			}
		}
	}
	return tests, nil
}

// listTests returns the names of the tests in a binary, which runs in dir.
func listTests(binary, dir string) ([]string, error) {
	list := exec.Command(binary, "-test.list=^(Test|Fuzz|Example)")
	list.Dir = dir
	names, err := list.Output()
	return strings.Fields(string(names)), err
}

// profileTests profiles every test, and sorts the tests so that the cheapest comes first.
func profileTests(tests []*test) {
	inParallel(tests, (*test).profile)
	slices.SortStableFunc(tests, func(a, b *test) int { return cmp.Compare(a.cpuTime, b.cpuTime) })
}

// profile runs the test without a mutation, to learn which mutations it reaches and how long it takes. A test
// that fails even then is not run again.
func (t *test) profile() {
	reachedFile := t.binary + "." + t.name
	if err := os.WriteFile(reachedFile, nil, 0o600); err != nil {
		log.Printf("%s is left out: %v", t, err)
		return
	}
	began := time.Now()
	process := t.run("REDLOCK_REACHED=" + reachedFile)
	elapsed := time.Since(began)
	reached, err := os.ReadFile(reachedFile)
	if err != nil || !process.Success() {
		log.Printf("%s is left out: it fails without a mutation", t)
		return
	}
	t.passes = true
	t.reachedMutations = strings.Fields(string(reached))
	t.cpuTime = process.UserTime()
	t.timeout = 20*time.Second + 5*elapsed
}

// tryMutation runs the tests that reach the mutation, in order, and returns the first test that fails. With
// a limit above 0, tryMutation starts no further test after that time.
func tryMutation(m mutation, tests []*test, limit time.Duration) (verdict, *test) {
	began := time.Now()
	for _, t := range testsFor(m, tests) {
		if limit > 0 && time.Since(began) > limit {
			return undecided, nil
		}
		if t.catches(m) {
			return caught, t
		}
	}
	return missed, nil
}

// testsFor returns the tests that may reach a mutation, in the order in which to try them.
func testsFor(m mutation, tests []*test) []*test {
	dir := filepath.Dir(m.position.Filename)
	nearDirs := []string{filepath.ToSlash(dir)}
	// A subpackage, such as transport/upstream, is also covered by the scenarios of its parent.
	if parent := filepath.Dir(dir); parent != "." {
		nearDirs = append(nearDirs, filepath.ToSlash(parent))
	}
	if m.isInLua() {
		nearDirs = luaTestDirs
	}
	distance := func(t *test) int {
		if i := slices.Index(nearDirs, filepath.ToSlash(t.dir)); i >= 0 {
			return i
		}
		return len(nearDirs)
	}
	var chosen []*test
	for _, t := range tests {
		mayReach := m.isInLua() || slices.Contains(t.reachedMutations, strconv.Itoa(m.number))
		if t.passes && mayReach {
			chosen = append(chosen, t)
		}
	}
	slices.SortStableFunc(chosen, func(a, b *test) int { return distance(a) - distance(b) })
	return chosen
}

// catches reports whether the test fails because of what the mutation does.
func (t *test) catches(m mutation) bool {
	if !m.isInLua() {
		return t.failsTwice("REDLOCK_MUTANT=" + strconv.Itoa(m.number))
	}
	file := m.position.Filename
	return t.failsTwice(luaVariable(file, m.mutatedLua)) && !t.failsTwice(luaVariable(file, m.harmlessLua))
}

// failsTwice reports whether the test fails in two runs in a row. A single failure may come from a busy
// machine and not from the mutation.
func (t *test) failsTwice(variable string) bool {
	for range 2 {
		if t.run(variable).Success() {
			return false
		}
	}
	return true
}

// run runs the test in a process of its own, with one more environment variable. Choosing the test
// with -run also enables it if it is slow; see package slowtest.
func (t *test) run(variable string) *os.ProcessState {
	cmd := exec.Command(t.binary, "-test.run=^"+t.name+"$", "-test.failfast", "-test.timeout="+t.timeout.String())
	cmd.Dir = t.dir
	cmd.Env = append(os.Environ(), "REDLOCK_TEST_LONG=", variable)
	err := cmd.Run()
	if cmd.ProcessState == nil { // The process did not start.
		log.Fatal(err)
	}
	return cmd.ProcessState
}

// inParallel calls process for every item. It makes more calls at a time than there are processors,
// since some tests mostly wait for servers.
func inParallel[T any](items []T, process func(T)) {
	var calls sync.WaitGroup
	running := make(chan struct{}, 2*runtime.NumCPU())
	for _, item := range items {
		running <- struct{}{}
		calls.Go(func() {
			process(item)
			<-running
		})
	}
	calls.Wait()
}
