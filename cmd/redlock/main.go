// Command redlock shows and operates locks on a majority of Redis masters.
//
//	go run github.com/quorumlock/redlock/cmd/redlock demo
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/signal"
	"reflect"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/alecthomas/kong"
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos"
)

// Exit statuses, as the help tells them.
const (
	exitOK      = 0
	exitBroken  = 1 // an overlap, or tokens that do not rise
	exitUsage   = 2
	exitNothing = 3 // could not run, or nothing was acquired
)

func main() {
	chaos.Main()
	redis.SetLogger(quiet{})
	os.Exit(app{stdout: os.Stdout, stderr: os.Stderr, getenv: os.Getenv}.main(os.Args[1:]))
}

// quiet keeps what go-redis says of nodes that are down off the terminal.
type quiet struct{}

func (quiet) Printf(context.Context, string, ...any) {}

// app is the command with what it touches. A test may plant an acquire.
type app struct {
	stdout, stderr io.Writer
	getenv         func(string) string
	plant          acquire
}

type cli struct {
	Exec    execCmd    `cmd:"" help:"Hold a lock while a command runs."`
	Doctor  doctorCmd  `cmd:"" help:"Say of each node whether it is fit to vote on locks, and whether a majority is."`
	Inspect inspectCmd `cmd:"" help:"Show who holds a lock, as each node sees it."`
	Unlock  unlockCmd  `cmd:"" help:"Delete a lock, whoever holds it."`
	Init    initCmd    `cmd:"" help:"Let the nodes of a new fleet vote at once, or change the MaxTTL of one in use."`
	Bench   benchCmd   `cmd:"" help:"Measure locks on your masters: how many a second, how long those wait who want the same one."`
	Demo    demoCmd    `cmd:"" help:"Watch locks under attack: five nodes are killed and emptied, paused and cut off while workers contend."`
	Chaos   chaosCmd   `cmd:"" help:"Prove that locks keep their promises while everything breaks, and that the proof can fail."`
	Version versionCmd `cmd:"" help:"Print the version."`

	Completion completionCmd `cmd:"" help:"Print a script for the shell that completes commands and flags."`

	ShowVersion kong.VersionFlag `name:"version" help:"Print the version."`
}

const about = `Locks on a majority of independent Redis or Valkey masters.

Begin with:

    redlock demo

or, with REDLOCK_NODES set to the URLs of masters of yours:

    redlock doctor
    redlock exec --name deploy -- ./job.sh
`

// main returns the exit status.
func (a app) main(args []string) int {
	if len(args) == 0 {
		args = []string{"--help"}
	}
	helped := false
	var c cli
	parser := kong.Must(&c,
		kong.Name("redlock"),
		kong.Description(about),
		kong.Writers(a.stdout, a.stderr),
		kong.Exit(func(int) { helped = true }), // after the help was printed, or the version
		kong.Vars{"faults": kindList(), "version": version()},
		kong.TypeMapper(reflect.TypeFor[time.Duration](), kong.MapperFunc(duration)),
		kong.ConfigureHelp(kong.HelpOptions{WrapUpperBound: 100}),
	)
	command, err := parser.Parse(args)
	if err == nil && !helped {
		err = checkNodes(command)
	}
	switch {
	case helped:
		return exitOK
	case err != nil:
		fmt.Fprintf(a.stderr, "redlock: %s\nTry: redlock --help\n", hide(err.Error(), args))
		if args[0] == "exec" {
			return exitExecUsage
		}
		return exitUsage
	case command.Command() == "version":
		fmt.Fprintln(a.stdout, version())
		return exitOK
	}
	switch strings.Fields(command.Command())[0] {
	case "completion":
		complete(a.stdout, c.Completion.Shell, parser.Model.Node)
		return exitOK
	case "chaos":
		return a.chaosCommand(command.Command(), c.Chaos)
	case "exec":
		return a.exec(c.Exec)
	case "doctor":
		return a.doctor(c.Doctor)
	case "inspect":
		return a.inspect(c.Inspect)
	case "unlock":
		return a.unlock(c.Unlock)
	case "init":
		return a.init(c.Init)
	case "bench":
		return a.bench(c.Bench)
	}
	return a.demo(c.Demo)
}

type versionCmd struct{}

type demoCmd struct {
	Duration time.Duration `default:"15s" help:"How long the attack lasts."`
	Seed     *uint64       `placeholder:"N" help:"Repeat the faults of the run that printed this seed, with the same --duration and --ttl (default: random)."`
	Nodes    nodeList      `placeholder:"URL" env:"REDLOCK_NODES" help:"Use these masters instead of embedded ones, and inject no faults. URLs as redis://user:password@host:6379/0, passwords percent-encoded."`
	Workers  int           `default:"8" help:"How many workers contend."`
	TTL      time.Duration `name:"ttl" default:"2s" help:"How long a lock lives on the nodes. A node has a twentieth of it to answer, and one that restarted empty does not vote for that long."`
	MaxTTL   time.Duration `name:"max-ttl" default:"10s" help:"With --nodes that are all new: the MaxTTL that they keep (default: ${default})."`
}

// Help is shown below the flags' summary.
func (demoCmd) Help() string {
	return `
Workers contend for three names through two Lockers and hold each lock for some
milliseconds. Two more hold a fourth name for longer than the TTL, so that it is
renewed. Others read and write under a shared lock, want the two permits of a
semaphore, and take two of the three names at once. Meanwhile nodes are killed
and come back empty, paused, slowed down and cut off: as many as leave a majority
to vote, and now and then three of the five, so that the quorum is lost and comes
back. An operator deletes some locks while they are held, and the holder is told.
At the end stands a verdict. In a terminal the run is drawn live; in a pipe it is
one line per event. Ctrl-C ends it early.

Examples:

    redlock demo
    redlock demo --duration 1m --seed 42
    redlock demo --nodes redis://a:6379,redis://b:6379,redis://c:6379
    redlock demo | tee demo.log

Notes:

First it measures how long a lock takes here, and gives the nodes time accordingly.

A node that comes back empty may have forgotten a grant, so it is in quarantine
for a TTL: it does not vote. When an operator deletes a lock, its holder learns
that at the next renewal, and another may have the lock before; the check for
overlaps counts it as over when it is deleted. Every lock comes with a token that
is above all tokens given for its name before.

On nodes of your own no faults are injected and no locks deleted. The keys
redlock-demo:* are deleted again; redlock:epoch (on new nodes with
--max-ttl) and redlock:tokens stay. NO_COLOR is obeyed.

Exit status:

    0  no lock had a holder too many, and tokens rose
    1  a lock had a holder too many: two who exclude each other, a writer beside
       a reader, or a third on two permits; or tokens did not rise
    2  bad usage
    3  the demo could not run, or too few locks were acquired to tell anything
`
}

// Validate is called by kong; its error is bad usage. What else cannot work
// with a TTL the library knows.
func (d *demoCmd) Validate() error {
	var faults []string
	if d.Duration < time.Second || d.Duration > 24*time.Hour {
		faults = append(faults, fmt.Sprintf("--duration %s: from 1s to 24h", d.Duration))
	}
	if d.Workers < 1 || d.Workers > 100 {
		faults = append(faults, fmt.Sprintf("--workers %d: from 1 to 100", d.Workers))
	}
	if d.TTL < 100*time.Millisecond || d.TTL > time.Minute {
		faults = append(faults, fmt.Sprintf("--ttl %s: from 100ms to 1m", d.TTL))
	}
	if len(faults) == 0 {
		return nil
	}
	return errors.New(strings.Join(faults, "; "))
}

func (a app) demo(d demoCmd) int {
	r := run{duration: d.Duration, workers: d.Workers, ttl: d.TTL, maxTTL: d.TTL, urls: d.Nodes, embedded: len(d.Nodes) == 0}
	if !r.embedded {
		r.maxTTL = max(d.MaxTTL, d.TTL)
	}
	if d.Seed != nil {
		r.seed = *d.Seed
	} else {
		r.seed = rand.Uint64N(1_000_000) // short, to be typed again
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	size, tty := terminal(a.stdout, a.getenv)
	colour := tty && a.getenv("NO_COLOR") == ""
	v, err := r.demo(ctx, func() screen {
		if tty {
			return newLive(r, a.stdout, size, colour)
		}
		return newPlain(r, a.stdout)
	}, stop, a.plant) // from then on Ctrl-C ends the command at once
	if err != nil {
		return a.fail(err)
	}
	width := 0
	if tty {
		width, _ = size()
	}
	v.print(a.stdout, width, colour)
	return v.status()
}

// duration reads the value of a flag. A number alone is seconds, as sleep and
// timeout take it.
func duration(ctx *kong.DecodeContext, target reflect.Value) error {
	var text string
	if err := ctx.Scan.PopValueInto("duration", &text); err != nil {
		return err
	}
	d, err := time.ParseDuration(text)
	if err != nil && strings.Trim(text, "+-.0123456789") == "" {
		d, err = time.ParseDuration(text + "s")
	}
	if err != nil {
		return fmt.Errorf("expected a duration as 5s, 1m30s or 250ms but got %q", text)
	}
	target.SetInt(int64(d))
	return nil
}

// hide removes from a message what may hold a password: arguments with an @,
// and whatever else looks like a part of a URL.
func hide(message string, args []string) string {
	for _, arg := range args {
		for _, part := range append(strings.Split(arg, "="), arg) {
			if strings.Contains(part, "@") {
				message = strings.ReplaceAll(message, part, "[hidden]")
			}
		}
	}
	return urlish.ReplaceAllString(message, "[hidden]")
}

var urlish = regexp.MustCompile(`\S*(://|@)\S*`)

// version is what the build knows of itself.
func version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "redlock (unknown)"
	}
	revision := ""
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			revision = " " + s.Value[:min(12, len(s.Value))]
		}
	}
	return fmt.Sprintf("redlock %s%s %s %s/%s", info.Main.Version, revision, info.GoVersion, runtime.GOOS, runtime.GOARCH)
}
