// Mutants measures what the quick tests catch. It makes a seeded sample of
// one-line faults in the library, and names for each the cheapest test that
// turns red. From the root of the module:
//
//	go run ./internal/mutants > before.txt
//	go run ./internal/mutants -again before.txt   # after tests were changed
//
// All faults are built into the tests at once, and the environment says which
// is on. Only tests that reach its line are run.
package main

import (
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
)

var (
	seed     = flag.Uint64("seed", 1, "of the sample")
	size     = flag.Int("n", 200, "size of the sample")
	only     = flag.String("only", "", "draw from the faults that match this regular expression, such as redlock/gate.go")
	again    = flag.String("again", "", "in place of a sample: the faults that this earlier output has as caught")
	skip     = flag.String("skip", "TestTable", "a test that is left out; this one takes as long as all others")
	packages = flag.String("tests", "quorum node redlock multilock leader internal/acceptance internal/model .", "packages whose tests are run")
)

func main() {
	flag.Parse()
	if err := measure(); err != nil {
		log.Fatal(err)
	}
}

func measure() error {
	dir, err := os.MkdirTemp("", "redlock-mutants-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	faults, overlay, err := plant(dir, "quorum", "node", "redlock")
	if err != nil {
		return err
	}
	if faults, err = sample(faults); err != nil {
		return err
	}
	tests, err := survey(dir, overlay, strings.Fields(*packages))
	if err != nil {
		return err
	}
	var caught atomic.Int32
	each(faults, func(f fault) {
		by := catch(f, tests)
		if by == "" {
			fmt.Printf("missed\t%s\n", f)
			return
		}
		caught.Add(1)
		fmt.Printf("caught\t%s\t%s\n", f, by)
	})
	fmt.Printf("%d of %d caught\n", caught.Load(), len(faults))
	return nil
}

func sample(faults []fault) ([]fault, error) {
	wanted, err := regexp.Compile(*only)
	if err != nil {
		return nil, err
	}
	faults = slices.DeleteFunc(faults, func(f fault) bool { return !wanted.MatchString(f.String()) })
	if *again != "" {
		earlier, err := os.ReadFile(*again)
		return slices.DeleteFunc(faults, func(f fault) bool {
			return !strings.Contains(string(earlier), "caught\t"+f.String()+"\t")
		}), err
	}
	rand.New(rand.NewPCG(*seed, 0)).Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	return faults[:min(*size, len(faults))], nil
}
