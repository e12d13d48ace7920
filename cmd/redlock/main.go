// Command redlock shows and operates locks on a majority of Redis masters.
//
//	go run github.com/quorumlock/redlock/cmd/redlock demo
//
// This package only parses the command line and calls the selected subcommand. Each subcommand is a
// package in the folder internal whose name ends in "cmd". The other packages in that folder hold
// what subcommands share, and the process handling of "redlock exec".
package main

import (
	"cmp"
	"embed"
	"fmt"
	"os"
	"reflect"
	"strings"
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
type commandLine struct {
	Exec    execcmd.Command    `cmd:"" help:"Hold a lock while a command runs."`
	Doctor  doctorcmd.Command  `cmd:"" help:"Say of each node whether it is fit to vote on locks, and whether a majority is."`
	List    listcmd.Command    `cmd:"" help:"Show what is held, by whom, and for how long."`
	Inspect inspectcmd.Command `cmd:"" help:"Show who holds a lock, as each node sees it."`
	Unlock  unlockcmd.Command  `cmd:"" help:"Delete a lock, whoever holds it."`
	Init    initcmd.Command    `cmd:"" help:"Let the nodes of a new fleet vote at once. You vouch that nobody holds a lock."`
	MaxTTL  maxttlcmd.Command  `cmd:"" name:"max-ttl" help:"Show or change the MaxTTL: how long a node that restarts grants no locks."`
	Bench   benchcmd.Command   `cmd:"" help:"Measure what a quorum costs: lock throughput and latency compared with a plain SET NX lock."`
	Demo    democmd.Command    `cmd:"" help:"Watch locks under attack: five nodes are killed and emptied, paused and cut off while workers contend."`
	Chaos   chaoscmd.Command   `cmd:"" help:"Prove that locks keep their promises while everything breaks, and that the proof can fail."`
	Version versionCommand     `cmd:"" help:"Print the version."`

	Completion completioncmd.Command `cmd:"" help:"Print a script for the shell that completes commands and flags."`

	ShowVersion kong.VersionFlag `name:"version" help:"Print the version."`
}

// description is the opening text of "redlock --help".
const description = `Locks on a majority of independent Redis or Valkey masters.

Begin with:

    redlock demo

or, with REDLOCK_NODES set to the URLs of masters of yours:

    redlock doctor
    redlock exec --name deploy -- ./job.sh
`

// helpFiles holds the long help text of each subcommand, in a file named after the subcommand.
//
//go:embed help
var helpFiles embed.FS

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
		err = connect.CleanNamespace(parsed)
	}
	if err == nil {
		err = connect.CheckLimits(parsed)
	}
	if err != nil {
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
		kong.ConfigureHelp(kong.HelpOptions{WrapUpperBound: 100}),
	)
	cli.WalkCommands(parser.Model.Node, attachHelpFile)
	return parser
}

// attachHelpFile makes --help print the command's help file, if there is one, below its summary.
func attachHelpFile(path []string, command *kong.Node) {
	text, err := helpFiles.ReadFile("help/" + strings.Join(path, "-") + ".txt")
	if err == nil {
		command.Detail = "\n" + string(text)
	}
}

// versionCommand is the subcommand "redlock version".
type versionCommand struct{}

// Run prints the version of the program.
func (versionCommand) Run(streams cli.Streams) int {
	fmt.Fprintln(streams.Stdout, cli.Version())
	return cli.ExitOK
}
