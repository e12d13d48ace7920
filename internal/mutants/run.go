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
	"strings"
	"sync"
	"time"
)

type test struct {
	pkg, binary, name string
	reaches           []string      // the numbers of faults
	cpu, limit        time.Duration // what it takes without a fault, and when it counts as hanging
}

// survey builds the tests and runs each without a fault. It returns the green ones, the cheapest first.
func survey(dir, overlay string, packages []string) ([]*test, error) {
	var tests []*test
	for i, pkg := range packages {
		binary := filepath.Join(dir, fmt.Sprint(i, ".test"))
		if out, err := exec.Command("go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", binary, "./"+pkg).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("build of %s: %w\n%s", pkg, err, out)
		}
		names, err := exec.Command(binary, "-test.list=^(Test|Fuzz|Example)").Output()
		if err != nil {
			return nil, err
		}
		for _, name := range strings.Fields(string(names)) {
			if name != *skip {
				tests = append(tests, &test{pkg: pkg, binary: binary, name: name, limit: 10 * time.Minute})
			}
		}
	}
	each(tests, func(t *test) {
		path, began := t.binary+t.name, time.Now()
		_ = os.WriteFile(path, nil, 0o600)
		state := t.run("REDLOCK_REACHED=" + path)
		reached, err := os.ReadFile(path)
		if err != nil || !state.Success() {
			log.Printf("%s.%s is left out: it fails without a fault", t.pkg, t.name)
			return
		}
		t.reaches, t.cpu, t.limit = strings.Fields(string(reached)), state.UserTime(), 20*time.Second+5*time.Since(began)
	})
	slices.SortStableFunc(tests, func(a, b *test) int { return cmp.Compare(a.cpu, b.cpu) })
	return tests, nil
}

// catch names a test that is red with the fault; twice, so that a busy machine catches nothing.
func catch(f fault, tests []*test) string {
	number := fmt.Sprint(f.number)
	for _, t := range tests {
		red := func() bool { return !t.run("REDLOCK_MUTANT=" + number).Success() }
		if slices.Contains(t.reaches, number) && red() && red() {
			return t.pkg + "." + t.name
		}
	}
	return ""
}

func (t *test) run(env string) *os.ProcessState {
	cmd := exec.Command(t.binary, "-test.run=^"+t.name+"$", "-test.failfast", "-test.timeout="+t.limit.String())
	cmd.Dir, cmd.Env = t.pkg, append(os.Environ(), env)
	if err := cmd.Run(); cmd.ProcessState == nil {
		log.Fatal(err)
	}
	return cmd.ProcessState
}

// each does more at a time than there are cores, since some tests wait for servers.
func each[T any](all []T, do func(T)) {
	var wg sync.WaitGroup
	free := make(chan struct{}, 2*runtime.NumCPU())
	for _, one := range all {
		free <- struct{}{}
		wg.Go(func() {
			do(one)
			<-free
		})
	}
	wg.Wait()
}
