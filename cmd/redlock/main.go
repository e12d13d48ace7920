// Command redlock runs jobs under distributed locks and manages locks on a quorum of Redis or Valkey masters. It also
// provides health checks, a benchmark and a chaos test suite.
//
// To try it without a Redis server, run the demo:
//
//	go run github.com/quorumlock/redlock/cmd/redlock@latest demo
//
// To use your own servers, set REDLOCK_NODES to a comma-separated list of their URLs:
//
//	redlock doctor
//	redlock exec --name deploy -- ./job.sh
//
// Run "redlock help" for a list of commands, and "redlock help COMMAND" for examples, flags and exit statuses.
package main

import (
	"cmp"
	"fmt"
	"os"
	"reflect"
	"time"

	"github.com/alecthomas/kong"
	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/cmd/redlock/internal/benchcmd"
	"github.com/quorumlock/redlock/cmd/redlock/internal/chaoscmd"
	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/completioncmd"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/democmd"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/cmd/redlock/internal/doctorcmd"
	"github.com/quorumlock/redlock/cmd/redlock/internal/execcmd"
	"github.com/quorumlock/redlock/cmd/redlock/internal/initcmd"
	"github.com/quorumlock/redlock/cmd/redlock/internal/inspectcmd"
	"github.com/quorumlock/redlock/cmd/redlock/internal/job"
	"github.com/quorumlock/redlock/cmd/redlock/internal/listcmd"
	"github.com/quorumlock/redlock/cmd/redlock/internal/maxttlcmd"
	"github.com/quorumlock/redlock/cmd/redlock/internal/unlockcmd"
)

func main() {
	// "redlock exec" and "redlock chaos" start this program again as their child processes.
	// In such a child, one of the next two calls does the child's work and exits.
	job.RunIfHelper()
	chaos.Main()

	logging.Disable() // The log lines of go-redis about unreachable nodes would garble the terminal.
	os.Exit(run(cli.Streams{Stdout: os.Stdout, Stderr: os.Stderr}, os.Args[1:]))
}

// subcommand is the interface of every subcommand, such as "redlock doctor".
type subcommand interface {
	// Run executes the subcommand and returns the exit status of the program.
	Run(cli.Streams) int
}

// commandLine is the grammar of the command line. The parser, kong, reads it from the struct tags.
//
// This package only parses the command line, prints help and calls the selected subcommand. Subcommands are implemented
// by the packages under internal whose names end in "cmd". The other packages there contain shared code and the process
// handling of "redlock exec".
type commandLine struct {
	Exec    execcmd.Command    `cmd:"" help:"Run a command while holding a lock."`
	Doctor  doctorcmd.Command  `cmd:"" help:"Check node health, configuration and quorum availability."`
	List    listcmd.Command    `cmd:"" help:"List held locks with their holders and remaining TTLs."`
	Inspect inspectcmd.Command `cmd:"" help:"Show the holder of a lock and its state on each node."`
	Unlock  unlockcmd.Command  `cmd:"" help:"Forcibly release a lock, regardless of its holder."`
	Init    initcmd.Command    `cmd:"" help:"Skip the quarantine on new nodes. Use only when no locks are held."`
	MaxTTL  maxttlcmd.Command  `cmd:"" name:"max-ttl" help:"Show or change the MaxTTL, which sets the quarantine duration."`
	Bench   benchcmd.Command   `cmd:"" help:"Compare lock throughput and latency with a plain SET NX lock."`
	Demo    democmd.Command    `cmd:"" help:"Run a live demo of locking while nodes fail and recover."`
	Chaos   chaoscmd.Command   `cmd:"" help:"Test the lock guarantees under injected faults."`
	Version versionCommand     `cmd:"" help:"Print the version."`

	Completion completioncmd.Command `cmd:"" help:"Generate a shell completion script."`
	Help       helpCommand           `cmd:"" help:"Show help for a command."`

	ShowVersion kong.VersionFlag `name:"version" help:"Print the version."`
}

// description is the opening text of "redlock --help".
const description = "Distributed locks on a quorum of independent Redis or Valkey masters."

// run parses the arguments, runs the selected subcommand and returns the exit status.
func run(streams cli.Streams, args []string) int {
	return cli.CheckOutput(streams, func(checked cli.Streams) int { return parseAndRun(checked, args) })
}

// parseAndRun is run without the check of standard output.
func parseAndRun(streams cli.Streams, args []string) int {
	if len(args) == 0 {
		args = []string{"--help"}
	}
	var line commandLine
	printedHelpOrVersion := false
	parser := newParser(&line, streams, func() { printedHelpOrVersion = true })

	named := namedCommand(parser.Model.Node, args)
	toParse := args
	ownArgs := args
	if named.Name == "exec" {
		toParse, ownArgs = line.Exec.TakeLongLists(named.Flags, args)
	}
	parsed, err := cli.Parse(parser, toParse)
	if printedHelpOrVersion {
		return cli.ExitOK
	}
	if err == nil {
		err = connect.ValidateNodeList(parsed)
	}
	if err == nil {
		err = connect.CleanKeyFlags(parsed)
	}
	if err == nil {
		err = connect.CheckLimits(parsed)
	}
	if err != nil {
		err = cmp.Or(line.Exec.FlockError(), err)
		message := display.Printable(display.RedactRejected(err.Error(), ownArgs))
		fmt.Fprintf(streams.Stderr, "redlock: %s\n", message)
		streams.PointToHelp(named.FullPath())
		if named.Name == "exec" {
			return execcmd.ExitUsage
		}
		return cli.ExitUsage
	}
	line.Completion.Grammar = parser.Model.Node
	streams.Stdout = display.Redacting(streams.Stdout, ownArgs)
	streams.Stderr = display.Redacting(streams.Stderr, ownArgs)
	status := parsed.Selected().Target.Addr().Interface().(subcommand).Run(streams)
	if status == cli.ExitUsage && parsed.Selected().Name != "exec" { // The status of exec may be that of its job.
		streams.PointToHelp(parsed.Selected().FullPath())
	}
	return status
}

// namedCommand returns the subcommand that the first arguments name, or else parent or its default subcommand.
// Unlike the parser, it also has an answer for a command line that is refused.
func namedCommand(parent *kong.Node, args []string) *kong.Node {
	for _, child := range parent.Children {
		if len(args) > 0 && args[0] == child.Name {
			return namedCommand(child, args[1:])
		}
	}
	return cmp.Or(parent.DefaultCmd, parent)
}

// newParser returns a parser that fills in line. After printing the help or the version, the parser
// calls onExit instead of exiting the process.
func newParser(line *commandLine, streams cli.Streams, onExit func()) *kong.Kong {
	parser := kong.Must(line,
		kong.Name("redlock"),
		kong.Description(description),
		kong.Writers(streams.Stdout, streams.Stderr),
		kong.Exit(func(int) { onExit() }),
		kong.Vars{"faults": chaoscmd.FaultKinds(), "version": cli.Version()},
		kong.KindMapper(reflect.String, kong.MapperFunc(cli.DecodeString)),
		kong.TypeMapper(reflect.TypeFor[time.Duration](), kong.MapperFunc(cli.DecodeDuration)),
		kong.NamedMapper("list", kong.MapperFunc(cli.DecodeList)),
		kong.Help(func(_ kong.HelpOptions, parsed *kong.Context) error {
			printHelp(streams.Stdout, cmp.Or(parsed.Selected(), parsed.Model.Node))
			return nil
		}),
	)
	parser.Model.HelpFlag.Help = "Show this help."
	return parser
}

// versionCommand is the subcommand "redlock version".
type versionCommand struct{}

// Run prints the version of the program.
func (versionCommand) Run(streams cli.Streams) int {
	fmt.Fprintln(streams.Stdout, cli.Version())
	return cli.ExitOK
}
