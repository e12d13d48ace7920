package execcmd

import (
	"errors"
	"fmt"
	"math"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/internal/excerpt"
	"github.com/quorumlock/redlock/internal/limits"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
)

// Command holds the flags and arguments of "redlock exec".
type Command struct {
	Names            []string       `name:"name" required:"" sep:"none" placeholder:"NAME" group:"Lock" help:"Lock name. Repeat the flag to acquire several locks, all or none (at most 100, or 5000 with --shared)."`
	Wait             *time.Duration `placeholder:"DUR" xor:"wait" group:"Wait" help:"Maximum time to wait for the lock (default: no limit). In all duration flags, a number without a unit means seconds."`
	Try              bool           `xor:"wait" group:"Wait" help:"Exit instead of waiting if the lock is held."`
	WaitForNodes     *time.Duration `placeholder:"DUR" group:"Wait" help:"Maximum time that --try waits when a quorum is unavailable for any reason, or 0 to disable waiting (default: wait only for a quarantine to finish)."`
	Fair             bool           `group:"Wait" help:"Wait in arrival order. With several names, reserve each lock as it becomes free, so that later jobs cannot starve this one."`
	Shared           bool           `xor:"kind" group:"Lock" help:"Acquire a shared lock, which allows other shared holders but no exclusive holder."`
	Permits          *int           `xor:"kind" placeholder:"N" group:"Lock" help:"Acquire one permit of a semaphore that has N permits."`
	ConflictExitCode uint8          `short:"E" default:"75" placeholder:"N" group:"Wait" help:"Exit status if another client holds the lock (default: ${default})."`
	Grace            *time.Duration `placeholder:"DUR" group:"Signal" help:"Time between SIGTERM and SIGKILL when the lock is lost. Also limits how long child processes may run after a signal terminates the command (default: a fifth of the TTL, but at least 30s if redlock receives SIGTERM and still holds the lock)."`
	SignalScope      string         `enum:"job,command" default:"job" placeholder:"SCOPE" group:"Signal" help:"Where to forward signals: job (the command and its descendants), or command, for a daemon that stops its own workers (default: ${default})."`
	MinHold          time.Duration  `placeholder:"DUR" group:"Lock" help:"Hold the lock for at least this long, even if the command exits earlier. Use a value greater than the clock skew between your hosts."`
	Verbose          bool           `short:"v" xor:"voice" group:"Output" help:"Report the reason for waiting even if standard error is not a terminal."`
	Quiet            bool           `short:"q" xor:"voice" group:"Output" help:"Do not report the current holder while waiting or after giving up."`
	Meta             string         `placeholder:"TEXT" group:"Lock" help:"Holder description shown by list and inspect (default: hostname and process ID)."`
	connect.Flags
	connect.TTLFlags
	Command []string `arg:"" passthrough:"partial" help:"Command to run, with its arguments. The preceding -- is optional but recommended."`

	// moreNames and jobArgs are what TakeLongLists has kept from the parser.
	moreNames, jobArgs []string
	// flockErr is set by TakeLongLists.
	flockErr error
}

const (
	// MaxNames is how many names can be locked exclusively together. They go to each node in one
	// script call, which the library keeps short.
	MaxNames = limits.LocksPerRequest
	// MaxSharedNames is how many names can be locked with --shared. They are acquired one by one, but
	// all their tokens go into one environment variable, for which Linux allows 128 KiB.
	MaxSharedNames = 5000
	// maxRepeatedBytes limits the copies of the namespace and the prefix in all keys. Each renewal sends them again.
	maxRepeatedBytes = 8 << 20
)

// MaxNameBytes returns the maximum total size of all names, joined by line breaks as in $REDLOCK_NAME. Linux
// limits an environment variable to 32 pages, which is 128 KiB on most machines.
func MaxNameBytes() int {
	if runtime.GOOS != "linux" {
		return math.MaxInt
	}
	return 32*os.Getpagesize() - len("REDLOCK_NAME=\x00")
}

// Validate checks the flags, sorts the names and removes duplicate names. The command-line parser, kong,
// calls Validate and reports its error as bad usage.
func (c *Command) Validate() error {
	if len(c.Command) > 0 && c.Command[0] == "--" {
		c.Command = c.Command[1:]
	}
	c.Command = append(c.Command, c.jobArgs...)
	c.Names = append(c.Names, c.moreNames...)
	c.Names = slices.Compact(slices.Sorted(slices.Values(c.Names)))
	if err := c.checkNameLimits(); err != nil {
		return err
	}
	var mistakes cli.Clauses
	mistakes.AddIf(len(c.Command) == 0, "missing command: specify it after --")
	for _, name := range c.Names {
		mistakes.AddIf(name == "" || strings.ContainsAny(name, "\x00\n"),
			"--name %s: must be a single, non-empty line", excerpt.Quote(name))
	}
	mistakes.AddIf(c.Permits != nil && len(c.Names) > 1, "--permits requires exactly one --name")
	mistakes.AddIf(c.MinHold < 0, "--min-hold %s: must not be negative", c.MinHold)
	mistakes.AddIf(c.MinHold > settings.MaxDuration,
		"--min-hold %s: must not exceed 100 years (a number without a unit means seconds)", c.MinHold)
	mistakes.AddIf(c.Wait != nil && *c.Wait < 0, "--wait %s: must not be negative", c.Wait)
	mistakes.AddIf(c.WaitForNodes != nil && *c.WaitForNodes < 0, "--wait-for-nodes %s: must not be negative", c.WaitForNodes)
	mistakes.AddIf(c.WaitForNodes != nil && !c.Try, "--wait-for-nodes requires --try; without --try, "+
		"exec already waits for a quorum")
	mistakes.AddIf(c.Fair && c.Try, "--fair cannot be combined with --try, which does not wait in the queue; "+
		"use --wait to limit the wait")
	mistakes.AddIf(c.Fair && c.Shared && len(c.Names) > 1, "--fair with --shared requires exactly one --name, "+
		"because exec waits for only one shared lock at a time")
	mistakes.AddIf(c.Grace != nil && (*c.Grace < 0 || *c.Grace > c.TTL/2),
		"--grace %s: must be from 0s to half of the %s TTL", c.Grace, c.TTL)
	return mistakes.Err()
}

// checkFairNamesShareGroup returns a usage error if --fair cannot keep its promise because of ?groups=. The library's
// error for this case speaks of Lockers, which the user of the command does not know.
func (c *Command) checkFairNamesShareGroup() error {
	if !c.Fair || len(c.FleetsOf(c.Names...)) == 1 {
		return nil
	}
	return errs.Config([]error{errors.New("--fair cannot be used with these names: ?groups= assigns them to " +
		"different groups, and exec waits in only one group at a time")})
}

// checkNameLimits returns an error if there are too many names, or if they are too long together.
func (c *Command) checkNameLimits() error {
	const tooMany = "--name: got %d names, but at most %d can be %s together; use fewer, coarser-grained locks"
	switch {
	case c.Shared && len(c.Names) > MaxSharedNames:
		return fmt.Errorf(tooMany, len(c.Names), MaxSharedNames, "shared")
	case !c.Shared && len(c.Names) > MaxNames:
		return fmt.Errorf(tooMany, len(c.Names), MaxNames, "locked")
	}
	if size := len(strings.Join(c.Names, "\n")); size > MaxNameBytes() {
		return fmt.Errorf("--name: the names total %d bytes, but $REDLOCK_NAME is limited to %d; use fewer or shorter names", size, MaxNameBytes())
	}
	if size := len(c.Keys().Key("")); size*len(c.Names) > maxRepeatedBytes {
		return fmt.Errorf("--name: got %d names, but at most %d are allowed with %d bytes of namespace and prefix; "+
			"use fewer, coarser-grained locks", len(c.Names), maxRepeatedBytes/size, size)
	}
	return nil
}
