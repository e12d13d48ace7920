// Command bench measures this library beside others, on five redis-server
// processes on loopback, and prints Markdown. It is a module of its own, so
// that the others do not become dependencies of the library.
//
//	go -C bench run . faults                    everything, some minutes
//	go -C bench run . faults --rounds 1 --each 200ms --steady 2s
//	go -C bench run . faults --json faults.json
//	go -C bench run . cost                      what guard and fencing cost
//	go -C bench run . throughput --each 500ms   locks per second, beside the others
//	go -C bench run . strain --each 1s           a node stopped under load, nodes far away
//	go -C bench run . renewal                   10,000 locks that renew themselves
//	go -C bench run . contend                   many wait for one name
//	go -C bench run . crowd --rounds 3          up to 100,000 names at once, in one process and in ten
//	go -C bench run . bystanders                after an outage, far away, beside 4,000 readers
//	go -C bench run . handover                  from Unlock here to Lock there
//	go -C bench run . nodes                     one master to nine
//	go -C bench run . waiters                   commands for a hand-over, 2 to 200 waiters
//	go -C bench run . permits                   a semaphore of ten, 100 who want a permit
//	go -C bench run . readers                   64 who share a name, beside 64 with names of their own
//	go -C bench run . sets                      2, 10 and 100 names as one, beside as many locks
//	go -C bench run . scorecard                 two holders, and time without a lock, beside the others
//	go -C bench run . ladder                    each step from SETNX to a majority
//
// With --short each is over in seconds and its numbers are rough; make compare
// runs those beside others that way. Whoever asks for --json gets charts of it:
//
//	go -C bench run . contend --json /tmp/results/contend.json
//	go -C bench run . charts /tmp/results       an SVG for each file that has one
//
// The tables of a page are measured again, each by the command below it, with
//
//	go -C bench run . page ../docs/benchmarks.md throughput contend
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/redlocktest"
)

// settings are the same for every suite.
type settings struct {
	rounds  int           // of every measurement; the medians are reported
	each    time.Duration // one measurement
	steady  time.Duration // the load at a steady rate
	workers int
	locks   int
	ttl     time.Duration
	log     io.Writer // progress
}

// suites by name. Each fills in a table, and returns what it has of it with an
// error too.
var suites = map[string]func(settings) (*table, error){
	"faults":     faults,
	"cost":       cost,
	"renewal":    renewal,
	"throughput": throughput,
	"strain":     strain,
	"contend":    contend,
	"handover":   handover,
	"crowd":      crowd,
	"bystanders": bystanders,
	"nodes":      nodes,
	"waiters":    waiters,
	"ladder":     rungs,
	"permits":    permits,
	"readers":    readers,
	"sets":       sets,
	"scorecard":  scorecard,
}

// brief are the defaults of flags with --short.
var brief = map[string]string{"rounds": "1", "each": "400ms", "steady": "2s", "locks": "1000"}

func main() {
	log.SetFlags(0)
	log.SetPrefix("bench: ")
	if err := run(os.Args[1:]); err != nil && !errors.Is(err, flag.ErrHelp) {
		log.Fatal(err)
	}
}

func run(args []string) error {
	if job := os.Getenv(jobEnv); job != "" {
		return work(job)
	}
	if len(args) > 0 && args[0] == "charts" {
		return charts(args[1:])
	}
	if len(args) > 0 && args[0] == "page" {
		return page(args[1:])
	}
	result, file, err := measure(args)
	if result == nil {
		return err
	}
	fmt.Print(result.markdown())
	if file != "" {
		err = errors.Join(err, result.save(file))
	}
	return err
}

// measure runs a suite. It returns what was measured before an error too, and
// the file that its numbers shall go to.
func measure(args []string) (*table, string, error) {
	if len(args) == 0 || suites[args[0]] == nil {
		return nil, "", fmt.Errorf("usage: go -C bench run . %s [flags], charts DIR, or page FILE.md; --help tells the flags",
			strings.Join(slices.Sorted(maps.Keys(suites)), "|"))
	}
	s := settings{log: os.Stderr}
	flags := flag.NewFlagSet(args[0], flag.ContinueOnError)
	flags.IntVar(&s.rounds, "rounds", 5, "`times` that everything is measured, in turns; medians are reported")
	flags.DurationVar(&s.each, "each", 2*time.Second, "`time` of one measurement")
	flags.DurationVar(&s.steady, "steady", 30*time.Second, "`time` for which 1,000 locks per second are taken")
	flags.IntVar(&s.locks, "locks", 10_000, "`locks` that are held at once, for renewal; crowds grow with it")
	flags.DurationVar(&s.ttl, "ttl", 10*time.Second, "`TTL` of these locks")
	flags.IntVar(&s.workers, "workers", 8, "`goroutines` that lock and unlock")
	hasty := flags.Bool("short", false, "measure once and briefly, where the other flags do not say otherwise")
	file := flags.String("json", "", "also write the numbers to this `file`")
	if err := flags.Parse(args[1:]); err != nil {
		return nil, "", err
	}
	if *hasty {
		given := map[string]bool{}
		flags.Visit(func(f *flag.Flag) { given[f.Name] = true })
		for name, value := range brief {
			if !given[name] {
				_ = flags.Set(name, value)
			}
		}
	}
	if flags.NArg() > 0 || s.rounds < 1 || s.each <= 0 || s.steady <= 0 || s.workers < 1 || s.locks < 1 || s.ttl <= 0 {
		return nil, "", fmt.Errorf("arguments %q: all flags must be above 0, and nothing may follow them", args[1:])
	}
	if !redlocktest.HasServer() {
		return nil, "", errors.New("no redis-server on PATH")
	}
	quietGoRedis()

	if *file != "" { // rather now than after minutes
		if err := os.MkdirAll(filepath.Dir(*file), 0o755); err != nil {
			return nil, "", err
		}
	}
	began := time.Now()
	result, err := suites[args[0]](s)
	if result == nil {
		return nil, "", err
	}
	result.Suite = args[0]
	result.Command = strings.Join(append([]string{"go -C bench run ."}, withoutFile(args)...), " ")
	result.Versions = versions()
	result.Cores = runtime.NumCPU()
	result.Date = began.Format(time.DateOnly)
	return result, *file, err
}

// withoutFile leaves out where the numbers went, which nobody needs who measures
// again.
func withoutFile(args []string) []string {
	var kept []string
	for i := 0; i < len(args); i++ {
		name, _, joined := strings.Cut(strings.TrimLeft(args[i], "-"), "=")
		switch {
		case !strings.HasPrefix(args[i], "-") || name != "json":
			kept = append(kept, args[i])
		case !joined:
			i++
		}
	}
	return kept
}
