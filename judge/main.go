// Judge checks a history of the chaos suite with Porcupine, against the model of a fenced lock that expires in model.go.
// It imports nothing of this project, so that it shares no bug with the suite's own checkers.
//
//	go -C judge run . < HISTORY
//
// It exits with 0 if it accepts the history, with 1 if it rejects it, and with 2 if it cannot decide.
//
// The model covers exclusive and shared locks, and a history with permits is undecided. Two holders are rejected even
// if the plan is outside the library's assumptions. The store, MinHold, progress and cost are not judged.
package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"time"
)

const (
	exitAccepted  = 0
	exitRejected  = 1
	exitUndecided = 2
)

func main() {
	os.Exit(run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

func run(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	flags := flag.NewFlagSet("judge", flag.ContinueOnError)
	flags.SetOutput(stderr)
	timeout := flags.Duration("timeout", 10*time.Second, "time limit for each linearizability search; must be positive")
	flags.Usage = func() {
		fmt.Fprintln(stderr, "usage: judge [-timeout duration] < HISTORY")
		flags.PrintDefaults()
	}
	if err := flags.Parse(args); err != nil {
		return exitUndecided
	}
	if flags.NArg() > 0 || *timeout <= 0 {
		flags.Usage()
		return exitUndecided
	}
	v, reason := judge(stdin, *timeout)
	fmt.Fprintf(stdout, "%s: %s\n", v, reason)
	switch v {
	case accepted:
		return exitAccepted
	case twoHolders, badTokens:
		return exitRejected
	default:
		return exitUndecided
	}
}
