package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// Exit statuses of exec beside those of the command that it runs: as sysexits.h
// has them where it has a word for it, since commands seldom use these.
const (
	exitExecUsage = 64
	exitNoQuorum  = 69
	exitHeld      = 75
	exitLost      = 79
	exitCannotRun = 126
	exitNotFound  = 127
)

// The limits of --name. Names that are locked together go to a node in one script, which the
// library keeps short. Shared names are taken one by one, but all their tokens go into one
// variable, and Linux allows 128 KiB for that.
const (
	maxNames       = 100
	maxSharedNames = 5000
)

// maxNameBytes is how long all names may be together, with a line break between two. Linux starts
// no command with a variable of more than 32 pages, which is 128 KiB on most machines.
func maxNameBytes() int {
	if runtime.GOOS != "linux" {
		return math.MaxInt
	}
	return 32*os.Getpagesize() - len("REDLOCK_NAME=\x00")
}

type execCmd struct {
	Name             nameList       `required:"" sep:"none" placeholder:"NAME" help:"What to lock. Several times for several names: all are held, or none. At most 100, or 5000 with --shared."`
	Wait             *time.Duration `placeholder:"DUR" xor:"wait" help:"How long to wait for the lock (default: for ever). A number alone is seconds, for every flag that is a time."`
	Try              bool           `xor:"wait" help:"Do not wait for somebody who holds it."`
	Shared           bool           `xor:"kind" help:"Share the lock with others who do, while nobody has it alone."`
	Permits          *int           `xor:"kind" placeholder:"N" help:"Let N in at a time: the name is that of a semaphore with so many permits, and one of them is held."`
	ConflictExitCode uint8          `short:"E" default:"75" placeholder:"N" help:"Exit status if somebody else holds the lock (default: ${default})."`
	Grace            *time.Duration `placeholder:"DUR" help:"How long the command has between SIGTERM and SIGKILL when the lock is lost, and what it had started when a signal has ended it (default: a fifth of the TTL)."`
	MinHold          time.Duration  `placeholder:"DUR" help:"Keep the name taken for at least this long, even if the command ends earlier. Choose more than the clocks of your hosts differ."`
	Verbose          bool           `short:"v" xor:"voice" help:"Say what it waits for also where standard error is no terminal, as in a log."`
	Quiet            bool           `short:"q" xor:"voice" help:"Do not say who holds the lock, neither while it waits in a terminal nor when it gives up."`
	Meta             string         `placeholder:"TEXT" help:"The text that list and inspect show as the holder (default: host and process number)."`
	fleetFlags
	ttlFlags
	Command []string `arg:"" passthrough:"partial" help:"The command and its arguments, best after a --."`
}

// Validate is called by kong; its error is bad usage. It sorts the names, and leaves each once.
func (c *execCmd) Validate() error {
	var wrong clauses
	if len(c.Command) > 0 && c.Command[0] == "--" {
		c.Command = c.Command[1:]
	}
	wrong.addIf(len(c.Command) == 0, "no command: give one after --")
	c.Name = slices.Compact(slices.Sorted(slices.Values(c.Name)))
	if limit := when(c.Shared, maxSharedNames, maxNames); len(c.Name) > limit {
		return fmt.Errorf("--name: %d names, and at most %d can be %s together: use one name that stands for a group of them",
			len(c.Name), limit, when(c.Shared, "shared", "locked"))
	}
	if size := len(strings.Join(c.Name, "\n")); size > maxNameBytes() {
		return fmt.Errorf("--name: the names have %d bytes together, and at most %d fit into $REDLOCK_NAME: use fewer or shorter ones", size, maxNameBytes())
	}
	for _, name := range c.Name {
		wrong.addIf(name == "" || strings.ContainsAny(name, "\x00\n"), "--name %q: a name is not empty, and is one line", name)
	}
	wrong.addIf(c.Permits != nil && len(c.Name) > 1, "--permits: takes one --name")
	wrong.addIf(c.MinHold < 0, "--min-hold %s: must not be below 0", c.MinHold)
	wrong.addIf(c.Wait != nil && *c.Wait < 0, "--wait %s: must not be below 0", c.Wait)
	wrong.addIf(c.Grace != nil && (*c.Grace < 0 || *c.Grace > c.TTL/2), "--grace %s: from 0s to half of the TTL of %s", c.Grace, c.TTL)
	return wrong.err()
}

// run calls runLocked. If SIGINT has ended the command or the wait, it then dies of SIGINT, so
// that a calling shell stops its script. Exit status 130 would not do: a shell takes any exit for
// a sign that the program has dealt with Ctrl-C, and goes on.
func (c *execCmd) run(a app) int {
	signals := make(chan os.Signal, 16)
	listen(signals)
	interrupts := make(chan os.Signal, 1)
	notifyUnlessIgnored(interrupts, os.Interrupt)
	status := c.runLocked(a, signals)
	signal.Stop(signals)
	signal.Stop(interrupts)
	if status == signalStatus(syscall.SIGINT) && len(interrupts) > 0 {
		dieOfInterrupt()
	}
	return status
}

// runLocked runs the command while it holds the locks.
func (c *execCmd) runLocked(a app, signals chan os.Signal) int {
	cmd := exec.Command(c.Command[0], c.Command[1:]...)
	if cmd.Err != nil {
		return a.notStarted(c, startFailure(cmd.Err)) // and nobody had to wait for a lock
	}
	news := &await{renewed: make(chan struct{}, 1)}
	l, err := c.open(append(c.options(), redlock.WithObserver(news.heard))...)
	if err != nil {
		return a.notHeld(c, nil, err)
	}
	defer l.Close()

	notices := newNoticePrinter(a.stderr)
	if c.Verbose || attended(a.stderr) && !c.Quiet {
		news.notices = notices.lines
	}
	told := news.begin(c, l)
	held, ended, err := c.hold(l, signals, news)
	told()
	until := time.Now().Add(c.MinHold)
	switch {
	case ended != nil:
		return signalStatus(ended.(syscall.Signal)) // It does not wait for notices, which may block.
	case err != nil:
		notices.finish()
		return a.notHeld(c, l, err)
	}
	j := &job{spec: c.jobSpec(cmd, held), held: held, signals: signals, renewed: news.renewed, notices: notices.lines}
	outcome := j.run()
	lost := lossOf(held, outcome, news.renewalError())
	if outcome.Started && lost == nil && !outcome.StopRequested && time.Now().Before(until) {
		if err := c.stay(l, held, until, signals, news); err != nil {
			notices.finish()
			return a.refuse(outcome.Status, "%v; the command had ended with status %d, and others may run before the time of --min-hold is over",
				err, outcome.Status)
		}
	}
	released := held.unlock() // It comes first, since standard error may block.
	notices.finish()
	return a.conclude(c, outcome, lost, released)
}

// jobSpec describes the job for its supervisor. OwnGroup and Until are set when the job starts.
func (c *execCmd) jobSpec(cmd *exec.Cmd, held locks) jobSpec {
	grace := *cmp.Or(c.Grace, new(c.TTL/5))
	return jobSpec{
		Path:       cmd.Path,
		Args:       cmd.Args,
		Env:        append(os.Environ(), held.environment()...),
		Holder:     os.Getpid(),
		Grace:      grace,
		KillMargin: max(grace/10, c.TTL/50), // Killing takes time, also with --grace 0.
	}
}

var (
	errExpiring   = errors.New("redlock: lock lost: too few nodes have renewed it, and its time is almost up")
	errNotRenewed = errors.New("redlock: lock lost: it was not renewed in time, as when redlock is stopped or the nodes are slow")
)

// lossOf says why a job that has ended could not rely on its locks. It is nil if the job could.
// renewal is the error of the last renewal.
func lossOf(held locks, outcome jobOutcome, renewal error) error {
	if lost := held.lost(); lost != nil || !outcome.Expired {
		return lost
	}
	if renewal == nil {
		return about(held.names(), errNotRenewed)
	}
	return fmt.Errorf("%w: %s", about([]string{held.next().Name()}, errExpiring), bare(renewal))
}

// notHeld says why there is no lock, and who has it.
func (a app) notHeld(c *execCmd, l *redlock.Locker, err error) int {
	if !errors.Is(err, redlock.ErrHeld) {
		return a.refuse(when(misused(err), exitExecUsage, exitNoQuorum), "%v", err)
	}
	status := int(c.ConflictExitCode)
	if c.Quiet || status == exitOK && !c.Verbose && !attended(a.stderr) { // cron mails what is written
		return status
	}
	who := c.holders(l)
	return a.refuse(status, "%v%s", err, when(who == "", "", ": "+who))
}

// conclude says what went wrong with a job or with the release of its locks, and returns the exit status.
func (a app) conclude(c *execCmd, outcome jobOutcome, lost, released error) int {
	switch {
	case outcome.StartError != "":
		return a.notStarted(c, outcome)
	case !outcome.Started && lost == nil: // A signal came first.
		return outcome.Status
	case !outcome.Started:
		return a.refuse(exitLost, "%v; the command was not started", lost)
	case lost != nil:
		return a.refuse(exitLost, "%v; the command ended with status %d", lost, outcome.Status)
	case errors.Is(released, redlock.ErrLost): // nobody had noticed
		return a.refuse(exitLost, "%v; the command had ended with status %d before this was noticed", released, outcome.Status)
	case released != nil:
		return a.refuse(outcome.Status, "%v; it is released when its time is up", released)
	}
	return outcome.Status
}

func (a app) notStarted(c *execCmd, outcome jobOutcome) int {
	return a.refuse(outcome.Status, "redlock: %s: %s", c.Command[0], outcome.StartError)
}

// startFailure is the outcome of a command that could not be started.
func startFailure(err error) jobOutcome {
	status := when(errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist), exitNotFound, exitCannotRun)
	if errors.As(err, new(*fs.PathError)) || errors.As(err, new(*exec.Error)) { // they repeat the name
		err = errors.Unwrap(err)
	}
	return jobOutcome{Status: status, StartError: err.Error()}
}

// signalStatus is the exit status that shells show for a process that a signal has ended.
func signalStatus(n syscall.Signal) int { return 128 + int(n) }

// stay sees to the --min-hold of a command that has ended: a host whose clock is behind has yet to
// ask for the locks. A process that only waits holds up a script, and cron's mail. So it renews them
// only until the rest fits into the MaxTTL, and then their release leaves the names to the nodes.
// An error says that they were lost meanwhile.
func (c *execCmd) stay(l *redlock.Locker, held locks, until time.Time, signals <-chan os.Signal, news *await) error {
	lost, stop := held.watch()
	defer stop()
	for first := true; time.Now().Before(until); first = false {
		// The release is not repeated after the exit, so a majority must answer now. And only nodes
		// that have a lock keep its name: an extension gives it to the others.
		var err error
		for _, k := range held.each {
			ctx, cancel := context.WithTimeout(context.Background(), cmp.Or(c.NodeTimeout, brisk))
			err = errors.Join(err, k.Extend(ctx))
			cancel()
		}
		pause := time.Until(until) - min(l.MaxTTL(), cmp.Or(c.MaxTTL, l.MaxTTL()))
		switch {
		case first && errors.Is(err, redlock.ErrLost): // while the command ran, as the release will say
			return nil
		case err == nil && pause <= 0:
			for _, k := range held.each {
				k.SetMinHold(c.MinHold)
			}
			return nil
		case pause > firstNews:
			news.say("keeping %s for another %s, as --min-hold asks: Ctrl-C lets go", quoted(c.Name), inWords(time.Until(until)))
		}
		select {
		case <-time.After(max(pause, brisk)):
		case <-lost:
			return held.lost()
		case s := <-signals:
			if ends(s) {
				return nil
			}
		}
	}
	return nil
}
