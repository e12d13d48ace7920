package execcmd

import (
	"fmt"
	"math"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/internal/locker/settings"
)

// Command holds the flags and arguments of "redlock exec".
type Command struct {
	Names            []string       `name:"name" required:"" sep:"none" placeholder:"NAME" help:"What to lock. Several times for several names: all are held, or none. At most 100, or 5000 with --shared."`
	Wait             *time.Duration `placeholder:"DUR" xor:"wait" help:"How long to wait for the lock (default: for ever). A number alone is seconds, for every flag that is a time."`
	Try              bool           `xor:"wait" help:"Do not wait for somebody who holds it."`
	WaitForNodes     *time.Duration `placeholder:"DUR" help:"How long --try waits while too few nodes vote, for whatever reason; 0 for not at all (default: only for the end of a quarantine)."`
	Shared           bool           `xor:"kind" help:"Share the lock with others who do, while nobody has it alone."`
	Permits          *int           `xor:"kind" placeholder:"N" help:"Let N in at a time: the name is that of a semaphore with so many permits, and one of them is held."`
	ConflictExitCode uint8          `short:"E" default:"75" placeholder:"N" help:"Exit status if somebody else holds the lock (default: ${default})."`
	Grace            *time.Duration `placeholder:"DUR" help:"How long the command has between SIGTERM and SIGKILL when the lock is lost, and what it had started when a signal has ended it (default: a fifth of the TTL)."`
	SignalScope      string         `enum:"job,command" default:"job" placeholder:"SCOPE" help:"Where to forward signals: job (the command and its descendants), or command, for a daemon that stops its own workers (default: ${default})."`
	MinHold          time.Duration  `placeholder:"DUR" help:"Keep the name taken for at least this long, even if the command ends earlier. Choose more than the clocks of your hosts differ."`
	Verbose          bool           `short:"v" xor:"voice" help:"Say what it waits for also where standard error is no terminal, as in a log."`
	Quiet            bool           `short:"q" xor:"voice" help:"Do not say who holds the lock, neither while it waits in a terminal nor when it gives up."`
	Meta             string         `placeholder:"TEXT" help:"The text that list and inspect show as the holder (default: host and process number)."`
	connect.Flags
	connect.TTLFlags
	Command []string `arg:"" passthrough:"partial" help:"The command and its arguments, best after a --."`

	// moreNames and jobArgs are what TakeLongLists has kept from the parser.
	moreNames, jobArgs []string
}

const (
	// MaxNames is how many names can be locked exclusively together. They go to each node in one
	// script call, which the library keeps short.
	MaxNames = 100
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
	mistakes.AddIf(len(c.Command) == 0, "no command: give one after --")
	for _, name := range c.Names {
		mistakes.AddIf(name == "" || strings.ContainsAny(name, "\x00\n"),
			"--name %q: a name is not empty, and is one line", name)
	}
	mistakes.AddIf(c.Permits != nil && len(c.Names) > 1, "--permits: takes one --name")
	mistakes.AddIf(c.MinHold < 0, "--min-hold %s: must not be below 0", c.MinHold)
	mistakes.AddIf(c.MinHold > settings.MaxDuration,
		"--min-hold %s: must not be above 100 years (a number alone is seconds)", c.MinHold)
	mistakes.AddIf(c.Wait != nil && *c.Wait < 0, "--wait %s: must not be below 0", c.Wait)
	mistakes.AddIf(c.WaitForNodes != nil && *c.WaitForNodes < 0, "--wait-for-nodes %s: must not be below 0", c.WaitForNodes)
	mistakes.AddIf(c.WaitForNodes != nil && !c.Try, "--wait-for-nodes: needs --try, since any other wait includes that for the nodes")
	mistakes.AddIf(c.Grace != nil && (*c.Grace < 0 || *c.Grace > c.TTL/2),
		"--grace %s: from 0s to half of the TTL of %s", c.Grace, c.TTL)
	return mistakes.Err()
}

// checkNameLimits returns an error if there are too many names, or if they are too long together.
func (c *Command) checkNameLimits() error {
	const tooMany = "--name: %d names, and at most %d can be %s together: use one name that stands for several of them"
	switch {
	case c.Shared && len(c.Names) > MaxSharedNames:
		return fmt.Errorf(tooMany, len(c.Names), MaxSharedNames, "shared")
	case !c.Shared && len(c.Names) > MaxNames:
		return fmt.Errorf(tooMany, len(c.Names), MaxNames, "locked")
	}
	if size := len(strings.Join(c.Names, "\n")); size > MaxNameBytes() {
		return fmt.Errorf("--name: the names have %d bytes together, and at most %d fit into $REDLOCK_NAME: "+
			"use fewer or shorter ones", size, MaxNameBytes())
	}
	if size := len(c.Keys().Key("")); size*len(c.Names) > maxRepeatedBytes {
		return fmt.Errorf("--name: %d names, and at most %d with %d bytes of namespace and prefix: "+
			"use one name that stands for several of them", len(c.Names), maxRepeatedBytes/size, size)
	}
	return nil
}
