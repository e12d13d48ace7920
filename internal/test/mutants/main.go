// Mutants measures what the quick tests catch. It draws a seeded sample of one-line faults in the
// library, and names for each fault a test that fails. From the root of the module:
//
//	go run ./internal/test/mutants > before.txt
//	go run ./internal/test/mutants -again before.txt   # after tests were changed
//	go run ./internal/test/mutants -page docs/internals/exclusion.md
//
// The library is the packages redlock, multilock and leader, and every package of this module that
// they import. All possible faults are compiled into the test binaries at once, each behind a switch,
// and an environment variable turns one switch on. A first run without a fault records which switches
// each test reaches, so a fault is tried only with the tests that can notice it.
//
// A fault in Lua replaces its file when the library reads that. It counts as caught only by a test that
// passes with a harmless change in the same place, and so does not merely compare the text of a script.
//
// Each line of the output has a verdict (caught, missed or undecided), the position of the fault, its
// kind, the code that it changes and, for a caught fault, the test that failed.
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
	only       = flag.String("only", "", "draw only from faults that match this regular expression, such as ^quorum/")
	page       = flag.String("page", "", "draw only from the files to which this Markdown page links (a relative path)")
	again      = flag.String("again", "", "instead of a sample, try the faults that this earlier output lists as caught")
	// The default of skippedTest takes as long as all other tests together.
	skippedTest = flag.String("skip", "TestTable", "the name of a test that is not run")
	extraTests  = flag.String("tests", "internal/test/acceptance internal/test/hooks internal/test/model .",
		"the packages whose tests are run besides those of the library")
	timePerFault = flag.Duration("limit", 0,
		"start no further test for a fault after this time, and report it as undecided (0 for no limit)")
)

// publicPackages are the packages from whose imports the list of the library's packages is derived.
var publicPackages = []string{"redlock", "multilock", "leader"}

func main() {
	flag.Parse()
	if err := measure(); err != nil {
		log.Fatal(err)
	}
}

// measure plants the faults, tries the selected ones, and prints a verdict for each.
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
	inGo, overlay, err := plant(workDir, library, isChosen)
	if err != nil {
		return err
	}
	inLua, err := listLuaFaults(isChosen)
	if err != nil {
		return err
	}
	log.Printf("%d faults are possible in Go, and %d in Lua", len(inGo), len(inLua))
	faults, err := selectFaults(slices.Concat(inGo, inLua))
	if err != nil {
		return err
	}
	tests, err := buildTests(workDir, overlay, slices.Concat(library, others))
	if err != nil {
		return err
	}
	profileTests(tests)
	report(faults, tests)
	return nil
}

// selectFaults returns the faults that the flags ask for.
func selectFaults(faults []fault) ([]fault, error) {
	wanted, err := regexp.Compile(*only)
	if err != nil {
		return nil, err
	}
	faults = slices.DeleteFunc(faults, func(f fault) bool { return !wanted.MatchString(f.String()) })
	if *again != "" {
		return caughtEarlier(faults, *again)
	}
	random := rand.New(rand.NewPCG(*seed, 0))
	random.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	return faults[:min(*sampleSize, len(faults))], nil
}

// caughtEarlier returns the faults that the output of an earlier run lists as caught.
func caughtEarlier(faults []fault, outputFile string) ([]fault, error) {
	output, err := os.ReadFile(outputFile)
	if err != nil {
		return nil, err
	}
	earlier := string(output)
	return slices.DeleteFunc(faults, func(f fault) bool {
		return !strings.Contains(earlier, fmt.Sprintf("%s\t%s\t", caught, f))
	}), nil
}

// report tries each fault and prints its verdict, and then prints how many faults were caught.
func report(faults []fault, tests []*test) {
	var caughtCount atomic.Int32
	inParallel(faults, func(f fault) {
		result, failedTest := tryFault(f, tests, *timePerFault)
		if result != caught {
			fmt.Printf("%s\t%s\n", result, f)
			return
		}
		caughtCount.Add(1)
		fmt.Printf("%s\t%s\t%s\n", result, f, failedTest)
	})
	fmt.Printf("%d of %d caught\n", caughtCount.Load(), len(faults))
}
