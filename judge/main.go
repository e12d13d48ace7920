// Judge checks a chaos suite history for linearizability using Porcupine. The model, defined in model.go, is an
// expiring lock with fencing tokens. Judge imports no other packages from this project, so that it cannot share bugs
// with the suite's own checkers.
//
//	go -C judge run . < HISTORY
//
// The exit status is 0 if the history is accepted, 1 if it is rejected, and 2 if the result is undecided.
//
// The model covers exclusive and shared locks. Histories that contain semaphore permits are reported as undecided.
// Conflicting holders are rejected even if the plan violates the library's assumptions. Judge does not check the store,
// MinHold, liveness or server load.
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
	v, reason := checkHistory(stdin, *timeout)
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
