package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/quorumlock/redlock/node"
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

type execCmd struct {
	Name             []string       `required:"" sep:"none" placeholder:"NAME" help:"What to lock. Several times for several names: all are held, or none."`
	Wait             *time.Duration `placeholder:"DUR" xor:"wait" help:"How long to wait for the lock (default: for ever). A number alone is seconds, for every flag that is a time."`
	Try              bool           `xor:"wait" help:"Do not wait for somebody who holds it."`
	Shared           bool           `xor:"kind" help:"Share the lock with others who do, while nobody has it alone."`
	Permits          *int           `xor:"kind" placeholder:"N" help:"Let N in at a time: the name is that of a semaphore with so many permits, and one of them is held."`
	ConflictExitCode uint8          `short:"E" default:"75" placeholder:"N" help:"Exit status if somebody else holds the lock (default: ${default})."`
	Grace            *time.Duration `placeholder:"DUR" help:"How long the command has between SIGTERM and SIGKILL when the lock is lost, and what it had started when a signal has ended it (default: a fifth of the TTL)."`
	MinHold          time.Duration  `placeholder:"DUR" help:"Keep the lock for so long from the start on, also when the command has ended: longer than the clocks of the hosts differ that start the same job."`
	Quiet            bool           `short:"q" help:"Do not say who holds the lock, neither while it waits in a terminal nor when it gives up."`
	Meta             string         `placeholder:"TEXT" help:"What inspect shows of who holds the lock (default: host and process number)."`
	fleetFlags
	ttlFlags
	Command []string `arg:"" passthrough:"partial" help:"The command and its arguments, best after a --."`
}

// Help is shown below the flags' summary.
func (execCmd) Help() string {
	return `
The lock is renewed while the command runs, and released when it ends. Standard
input, output and error are the command's own. In its environment are REDLOCK_NAME
and REDLOCK_TOKEN, the fencing token: hand it to the store with each write, and
let the store refuse a smaller one than it has seen. With several names each of
the two has a line per name, sorted by name. While it waits for several names it
holds none of them.

When the lock is lost, or was not renewed until shortly before it would be, the
command gets SIGTERM, and SIGKILL after the grace, but never later than the lock
is believed. That includes the processes that it has started, unless they
left its process group. Elsewhere than on Linux it is the command alone in the
foreground of a terminal: let it end what it starts.

Nodes that restarted while no client ran do not vote before a quarantine is over that begins
with the first try: --try waits for that too, and the command runs later.

In a terminal it says after a second what it waits for. Where somebody else holds
the lock and --conflict-exit-code is 0, nothing is written elsewhere: cron mails
what is.

Signals that redlock gets are passed on (INT, TERM, HUP, QUIT, USR1, USR2, WINCH,
TSTP, CONT), and the lock is kept until the command ends. Where it was stopped, as
the shell of sh -c 'job; next' is at once, the lock is kept until what it had started
has ended too; after the grace that is killed. While it waits for the lock, INT, TERM,
HUP and QUIT end it, and nothing stays locked. If redlock itself is killed with
SIGKILL, the command and what it has started are killed too on Linux; elsewhere they go
on without a lock after at most a TTL. Processes that a command leaves behind when it
ends by itself hold no lock.

A job that several hosts start at the same time of day, and that takes less time
than their clocks differ, would run on each of them, one after the other. With
--min-hold the name stays locked for so long from the start on. The process ends with its
command all the same, and leaves the name to the nodes, once the rest of the time
fits into the MaxTTL of the nodes; until then it stays, as it does with several names and with
permits. A signal that ends a program lets go at once.

Examples:

    redlock exec --name deploy -- ./job.sh
    redlock exec --name nightly --try --conflict-exit-code 0 --min-hold 10s -- ./report.sh
    redlock exec --name accounts --name orders --wait 30s -- ./migrate.sh
    redlock exec --shared --name config -- ./serve.sh
    redlock exec --permits 4 --name gpu -- ./train.sh
    redlock exec --name job -- sh -c 'echo "token $REDLOCK_TOKEN"'

Exit status: that of the command, 128 + n if signal n ended it, or

    64     bad usage, or nodes that cannot be used so
    69     no quorum: too few nodes answered
    75     somebody else holds the lock, or all permits are held (or --conflict-exit-code)
    79     the lock was lost, and the command ended; it may not have finished
    126    the command could not be started
    127    the command was not found
    128+n  signal n ended the wait for the lock
`
}

// Validate is called by kong; its error is bad usage.
func (c *execCmd) Validate() error {
	var faults []string
	if len(c.Command) > 0 && c.Command[0] == "--" {
		c.Command = c.Command[1:]
	}
	if len(c.Command) == 0 {
		faults = append(faults, "no command: give one after --")
	}
	for _, name := range c.Name {
		if name == "" || strings.ContainsAny(name, "\x00\n") {
			faults = append(faults, fmt.Sprintf("--name %q: a name is not empty, and is one line", name))
		}
	}
	if c.Permits != nil && len(c.wanted().names) > 1 {
		faults = append(faults, "--permits: takes one --name")
	}
	if c.MinHold < 0 {
		faults = append(faults, fmt.Sprintf("--min-hold %s: must not be below 0", c.MinHold))
	}
	if c.Wait != nil && *c.Wait < 0 {
		faults = append(faults, fmt.Sprintf("--wait %s: must not be below 0", *c.Wait))
	}
	if c.Grace != nil && (*c.Grace < 0 || *c.Grace > c.TTL/2) {
		faults = append(faults, fmt.Sprintf("--grace %s: from 0s to half of the TTL of %s", *c.Grace, c.TTL))
	}
	if len(faults) == 0 {
		return nil
	}
	return errors.New(strings.Join(faults, "; "))
}

// exec runs the command while it holds the locks.
func (a app) exec(c execCmd) int {
	cmd := exec.Command(c.Command[0], c.Command[1:]...)
	if cmd.Err != nil {
		return a.notStarted(c.Command[0], cmd.Err) // and nobody had to wait for a lock
	}
	signals := make(chan os.Signal, 16)
	listen(signals)
	defer signal.Stop(signals)
	news := &await{}
	if a.terminalErrors() && !c.Quiet {
		news.out = a.stderr
	}
	l, err := c.open(append(c.options(), redlock.WithObserver(news.heard))...)
	if err != nil {
		return a.notHeld(c, nil, err)
	}
	defer l.Close()

	told := news.begin(&c, l)
	held, ended, err := c.hold(l, signals, news)
	told()
	until := time.Now().Add(c.MinHold)
	switch {
	case ended != nil:
		return 128 + number(ended)
	case err != nil:
		return a.notHeld(c, l, err)
	}
	j := &job{cmd: cmd, held: held, grace: c.TTL / 5, renewal: news.last, stderr: a.stderr}
	if c.Grace != nil {
		j.grace = *c.Grace
	}
	cmd.Env = append(os.Environ(), held.environment()...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	runtime.LockOSThread() // the kernel kills the child when the thread that started it ends
	if err := j.start(signals); err != nil {
		_ = held.unlock(context.Background())
		return a.notStarted(c.Command[0], err)
	}
	lost := j.run(signals)
	if lost == nil && !j.stopped && time.Now().Before(until) {
		left, err := c.stay(l, held, until, signals, news)
		if err != nil {
			fmt.Fprintf(a.stderr, "%s; the command had ended with status %d, and others may run before the time of --min-hold is over\n", printable(err.Error()), j.status())
		}
		if left || err != nil {
			return j.status()
		}
	}
	return a.over(j, lost)
}

func (c *execCmd) wanted() wanted {
	names := slices.Sorted(slices.Values(c.Name))
	return wanted{names: slices.Compact(names), try: c.Try, shared: c.Shared, permits: c.Permits, wait: c.Wait,
		opts: []redlock.LockOption{redlock.Meta(c.meta())}}
}

// hold takes the locks, unless a signal that ends a program comes first. What
// was taken by then is given back.
func (c *execCmd) hold(l *redlock.Locker, signals <-chan os.Signal, news *await) (held locks, ended os.Signal, err error) {
	w := c.wanted()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	taken := make(chan struct{})
	go func() {
		defer close(taken)
		// The quarantine of nodes that restarted while no client ran begins with this try. If
		// nobody waited for its end, the job would run on no host.
		quarantine, began, longest := false, time.Now(), time.Duration(0)
		for ; ; idle(ctx, brisk) {
			held, err = w.take(ctx, l)
			quarantine = quarantine || errors.Is(err, node.ErrQuarantine)
			var known interface{ Left() time.Duration }
			if errors.As(err, &known) {
				longest = max(longest, known.Left())
			}
			if !w.try || !quarantine || !errors.Is(err, redlock.ErrNoQuorum) || time.Since(began) > longest+2*usualMaxTTL {
				return
			}
			news.heard(ctx, redlock.Event{Kind: redlock.WaitStarted, Err: cmp.Or(errors.Unwrap(err), err)})
		}
	}()
	for {
		select {
		case s := <-signals:
			if !ends(s) {
				continue
			}
			cancel()
			<-taken
			if err == nil {
				_ = held.unlock(context.Background())
			}
			return locks{}, s, nil
		case <-taken:
			return held, nil, err
		}
	}
}

func (c *execCmd) meta() string {
	if c.Meta != "" {
		return c.Meta
	}
	host, err := os.Hostname()
	if err != nil {
		host = "unknown host"
	}
	return fmt.Sprintf("%s pid %d", host, os.Getpid())
}

// notHeld says why there is no lock, and who has it.
func (a app) notHeld(c execCmd, l *redlock.Locker, err error) int {
	status, text := exitNoQuorum, printable(err.Error())
	switch {
	case errors.Is(err, redlock.ErrHeld):
		status = int(c.ConflictExitCode)
		if c.Quiet || status == exitOK && !a.terminalErrors() { // cron mails what is written
			return status
		}
		if who := c.wanted().holders(l); who != "" {
			text += ": " + who
		}
	case misused(err):
		status = exitExecUsage
	}
	fmt.Fprintln(a.stderr, text)
	return status
}

// over releases the locks of a command that has ended, and returns the exit
// status.
func (a app) over(j *job, lost error) int {
	status := j.status()
	err := j.held.unlock(context.Background())
	switch {
	case lost != nil:
		fmt.Fprintf(a.stderr, "%s; the command ended with status %d\n", printable(lost.Error()), status)
		return exitLost
	case errors.Is(err, redlock.ErrLost): // nobody had noticed
		fmt.Fprintf(a.stderr, "%s; the command had ended with status %d before this was noticed\n", printable(err.Error()), status)
		return exitLost
	case err != nil:
		fmt.Fprintf(a.stderr, "%s; it is released when its time is up\n", printable(err.Error()))
	}
	return status
}

func (a app) notStarted(name string, err error) int {
	var path *fs.PathError
	var look *exec.Error
	switch {
	case errors.As(err, &path):
		err = path.Err
	case errors.As(err, &look):
		err = look.Err
	}
	fmt.Fprintf(a.stderr, "redlock: %s: %s\n", printable(name), printable(err.Error()))
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return exitNotFound
	}
	return exitCannotRun
}

// number is that of a signal.
func number(s os.Signal) int {
	if n, ok := s.(syscall.Signal); ok {
		return int(n)
	}
	return 0
}
