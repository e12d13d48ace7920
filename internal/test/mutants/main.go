// Mutants is a mutation testing tool for the default and the slow tests. It selects a seeded sample of one-line
// mutations of the library, and looks for a test that fails with each. Run it from the module root:
//
//	go run ./internal/test/mutants > before.txt
//	go run ./internal/test/mutants -again before.txt   # after tests were changed
//	go run ./internal/test/mutants -page docs/internals/exclusion.md
//
// The library is the packages redlock, multilock and leader, and every package of this module that
// they import. All possible mutations are compiled into the test binaries at once, each behind a switch,
// and an environment variable turns one switch on. A first run without a mutation records which switches
// each test reaches, so a mutation is tried only with the tests that can notice it.
//
// A Lua mutation replaces a script file when the library loads it. It counts as caught only if the failing test passes
// with a harmless change in the same place, which rules out tests that merely compare the text of a script.
//
// Each line of the output has a verdict (caught, missed or undecided), the position of the mutation, its
// kind, the code that it changes and, for a caught mutation, the test that failed.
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
	seed       = flag.Uint64("seed", 1, "the seed of the sample")
	sampleSize = flag.Int("n", 200, "the size of the sample")
	only       = flag.String("only", "", "sample only from mutations that match this regular expression, such as ^quorum/")
	page       = flag.String("page", "", "sample only from the files to which this Markdown page links (a relative path)")
	again      = flag.String("again", "", "instead of a sample, try the mutations that this earlier output lists as caught")
	// The default of skippedTest takes as long as all other tests together.
	skippedTest = flag.String("skip", "TestConcurrentCallPairs", "the name of a test that is not run")
	extraTests  = flag.String("tests", "internal/test/acceptance internal/test/hooks internal/test/model .",
		"the packages whose tests are run besides those of the library")
	timePerMutation = flag.Duration("limit", 0,
		"start no further test for a mutation after this time, and report it as undecided (0 for no limit)")
)

// publicPackages are the packages from whose imports the list of the library's packages is derived.
var publicPackages = []string{"redlock", "multilock", "leader"}

func main() {
	flag.Parse()
	if err := measure(); err != nil {
		log.Fatal(err)
	}
}

// measure instruments the library, tests the selected mutations, and prints a verdict for each.
func measure() error {
	workDir, err := os.MkdirTemp("", "redlock-mutants-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(workDir)

	library, err := listWithImports(publicPackages)
	if err != nil {
		return err
	}
	others, err := listPackages(strings.Fields(*extraTests))
	if err != nil {
		return err
	}
	isChosen := everyFile
	if *page != "" {
		isChosen, err = filesOfPage(*page)
		if err != nil {
			return err
		}
	}
	inGo, overlay, err := instrument(workDir, library, isChosen)
	if err != nil {
		return err
	}
	inLua, err := listLuaMutations(isChosen)
	if err != nil {
		return err
	}
	log.Printf("%d mutations are possible in Go, and %d in Lua", len(inGo), len(inLua))
	mutations, err := selectMutations(slices.Concat(inGo, inLua))
	if err != nil {
		return err
	}
	tests, err := buildTests(workDir, overlay, slices.Concat(library, others))
	if err != nil {
		return err
	}
	profileTests(tests)
	report(mutations, tests)
	return nil
}

// selectMutations returns the mutations that the flags ask for.
func selectMutations(mutations []mutation) ([]mutation, error) {
	wanted, err := regexp.Compile(*only)
	if err != nil {
		return nil, err
	}
	mutations = slices.DeleteFunc(mutations, func(m mutation) bool { return !wanted.MatchString(m.String()) })
	if *again != "" {
		return caughtEarlier(mutations, *again)
	}
	random := rand.New(rand.NewPCG(*seed, 0))
	random.Shuffle(len(mutations), func(i, j int) { mutations[i], mutations[j] = mutations[j], mutations[i] })
	return mutations[:min(*sampleSize, len(mutations))], nil
}

// caughtEarlier returns the mutations that the output of an earlier run lists as caught.
func caughtEarlier(mutations []mutation, outputFile string) ([]mutation, error) {
	output, err := os.ReadFile(outputFile)
	if err != nil {
		return nil, err
	}
	earlier := string(output)
	return slices.DeleteFunc(mutations, func(m mutation) bool {
		return !strings.Contains(earlier, fmt.Sprintf("%s\t%s\t", caught, m))
	}), nil
}

// report tries each mutation and prints its verdict, and then prints how many mutations were caught.
func report(mutations []mutation, tests []*test) {
	var caughtCount atomic.Int32
	inParallel(mutations, func(m mutation) {
		result, failedTest := tryMutation(m, tests, *timePerMutation)
		if result != caught {
			fmt.Printf("%s\t%s\n", result, m)
			return
		}
		caughtCount.Add(1)
		fmt.Printf("%s\t%s\t%s\n", result, m, failedTest)
	})
	fmt.Printf("%d of %d caught\n", caughtCount.Load(), len(mutations))
}
