// Package cli holds the conventions that all subcommands follow: their output streams and exit
// statuses, the choice between a table and JSON, and the decoding of flag values.
//
// A subcommand is a struct whose tagged fields are its flags. Package main has kong fill in the
// struct and then calls its method Run, which gets the [Streams] and returns the exit status.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/redlock"
)

// These are the exit statuses of all subcommands except exec, as the help texts document them.
const (
	// ExitOK means that the subcommand succeeded and found nothing wrong.
	ExitOK = 0
	// ExitFailure means that the subcommand found something wrong, such as two holders of one lock,
	// tokens that do not increase, or an unhealthy fleet.
	ExitFailure = 1
	// ExitUsage means that the command line or the list of nodes is invalid.
	ExitUsage = 2
	// ExitNoResult means that the subcommand could not run, or did too little to reach a result.
	ExitNoResult = 3
)

// Streams are the standard output and standard error of a subcommand. Tests pass buffers.
type Streams struct {
	Stdout io.Writer
	Stderr io.Writer
	// OmitsBestEffortAdvice is set by a subcommand that refuses --best-effort, so that its errors do not advise that.
	OmitsBestEffortAdvice bool
	// checked is set by CheckOutput.
	checked *checkedWriter
}

// Failf prints a message on standard error and returns status, for the caller to return from Run. If the message
// suggests best effort, the suggestion is printed once, on a separate line.
func (s Streams) Failf(status int, format string, args ...any) int {
	message, hadAdvice := CutBestEffortAdvice(fmt.Sprintf(format, args...))
	fmt.Fprintln(s.Stderr, display.Printable(message))
	switch {
	case !hadAdvice, s.OmitsBestEffortAdvice:
	case strings.Contains(message, nodeerror.ClusterMemberAdvice):
		fmt.Fprintln(s.Stderr, "redlock: "+BestEffortAdviceForClusterMember)
	default:
		fmt.Fprintln(s.Stderr, "redlock: "+BestEffortAdvice)
	}
	return status
}

// Fail prints an error of the library on standard error and returns the exit status that suits it.
func (s Streams) Fail(err error) int {
	if IsUsageError(err) {
		return s.Failf(ExitUsage, "%v", err)
	}
	return s.Failf(ExitNoResult, "%v", err)
}

// PointToHelp follows a usage error. command is the program with its subcommand, such as "redlock chaos replay".
func (s Streams) PointToHelp(command string) { fmt.Fprintf(s.Stderr, "Try: %s --help\n", command) }

// IsUsageError reports whether err means that the command line or the nodes cannot be used as given.
// ErrNoQuorum, ErrHeld and ErrWrongType are never usage errors, even if they wrap the configuration error of a single
// node. The other nodes can make up for that node.
func IsUsageError(err error) bool {
	misconfigured := errors.Is(err, redlock.ErrConfig) || errors.Is(err, redlock.ErrDuplicateNode)
	roundFailed := errors.Is(err, redlock.ErrNoQuorum) || errors.Is(err, redlock.ErrHeld) || errors.Is(err, redlock.ErrWrongType)
	return misconfigured && !roundFailed
}

// IsCommandLineError reports whether err is a configuration error that no node caused.
func IsCommandLineError(err error) bool {
	return errors.Is(err, redlock.ErrConfig) && !errors.As(err, new(*redlock.NodeError))
}

// InterruptContext returns a context that SIGINT or SIGTERM cancels. After a call of stop, these
// signals end the process again.
func InterruptContext() (ctx context.Context, stop func()) {
	return signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
}

// SeedOrRandom returns the value of a --seed flag. If the flag was not given, it returns a random
// seed that is short enough to be typed.
func SeedOrRandom(flag *uint64) uint64 {
	if flag != nil {
		return *flag
	}
	return rand.Uint64N(1_000_000)
}
