// Command redlock shows and operates locks on a majority of Redis masters.
//
//	go run github.com/quorumlock/redlock/cmd/redlock demo
package main

import (
	"cmp"
	"context"
	"embed"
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
	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/chaos/fault"
)

// Exit statuses, as the help tells them.
const (
	exitOK      = 0
	exitBroken  = 1 // an overlap, or tokens that do not rise
	exitUsage   = 2
	exitNothing = 3 // could not run, or nothing was acquired
)

func main() {
	runIfHelper()
	chaos.Main()
	logging.Disable() // what go-redis says of nodes that are down would spoil the terminal
	os.Exit(app{stdout: os.Stdout, stderr: os.Stderr}.main(os.Args[1:]))
}

// app is the command with what it touches.
type app struct {
	stdout, stderr io.Writer
	commands       *kong.Node
}

// command is one of cli. run returns the exit status.
type command interface{ run(app) int }

type cli struct {
	Exec    execCmd    `cmd:"" help:"Hold a lock while a command runs."`
	Doctor  doctorCmd  `cmd:"" help:"Say of each node whether it is fit to vote on locks, and whether a majority is."`
	List    listCmd    `cmd:"" help:"Show what is held, by whom, and for how long."`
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

const intro = `Locks on a majority of independent Redis or Valkey masters.

Begin with:

    redlock demo

or, with REDLOCK_NODES set to the URLs of masters of yours:

    redlock doctor
    redlock exec --name deploy -- ./job.sh
`

// manual has what --help says of a command below its summary, in a file of its name.
//
//go:embed help
var manual embed.FS

func explain(path []string, n *kong.Node) {
	if text, err := manual.ReadFile("help/" + strings.Join(path, "-") + ".txt"); err == nil {
		n.Detail = "\n" + string(text)
	}
}

// main returns the exit status.
func (a app) main(args []string) int {
	if len(args) == 0 {
		args = []string{"--help"}
	}
	helped := false
	var line cli
	parser := kong.Must(&line,
		kong.Name("redlock"),
		kong.Description(intro),
		kong.Writers(a.stdout, a.stderr),
		kong.Exit(func(int) { helped = true }), // after the help was printed, or the version
		kong.Vars{"faults": joined(fault.Kinds(), ", "), "version": version()},
		kong.KindMapper(reflect.String, kong.MapperFunc(decodeString)),
		kong.TypeMapper(reflect.TypeFor[time.Duration](), kong.MapperFunc(duration)),
		kong.ConfigureHelp(kong.HelpOptions{WrapUpperBound: 100}),
	)
	walk(parser.Model.Node, explain)
	head, tail := splitCommand(args)
	parsed, err := parser.Parse(head)
	line.Exec.Command = append(line.Exec.Command, tail...)
	if err == nil && !helped {
		err = checkNodes(parsed)
	}
	switch {
	case helped:
		return exitOK
	case err != nil:
		fmt.Fprintf(a.stderr, "redlock: %s\nTry: redlock --help\n", printable(hide(err.Error(), head)))
		return when(args[0] == "exec", exitExecUsage, exitUsage)
	}
	a.commands = parser.Model.Node
	return parsed.Selected().Target.Addr().Interface().(command).run(a)
}

// clauses are the parts of a sentence, such as all that is wrong with a command line: kong
// takes the error of a command's Validate for bad usage.
type clauses []string

func (c *clauses) addIf(wrong bool, format string, args ...any) {
	if wrong {
		*c = append(*c, fmt.Sprintf(format, args...))
	}
}

func (c clauses) err() error { return when(len(c) == 0, nil, errors.New(strings.Join(c, "; "))) }

// interruptible is a context that Ctrl-C and kill end, until stop is called.
func interruptible() (ctx context.Context, stop func()) {
	return signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
}

// seed is the value of --seed, or a random one that is short enough to be typed again.
func seed(given *uint64) uint64 { return *cmp.Or(given, new(rand.Uint64N(1_000_000))) }

// duration reads the value of a flag. A number alone is seconds, as sleep and
// timeout take it.
func duration(ctx *kong.DecodeContext, target reflect.Value) error {
	text, err := popText(ctx, "duration")
	if err != nil {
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

type versionCmd struct{}

func (versionCmd) run(a app) int {
	fmt.Fprintln(a.stdout, version())
	return exitOK
}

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
