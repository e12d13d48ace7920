package main

import (
	"cmp"
	"embed"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
)

// helpFiles holds one file for each command, such as chaos-replay.txt. A file starts with an "Examples:" section and
// continues with descriptionHeading. It is printed without reflowing.
//
//go:embed help
var helpFiles embed.FS

const (
	// descriptionHeading marks where the commands, arguments and flags are inserted into a help file.
	descriptionHeading = "\nDescription:\n"

	helpWidth         = 80
	commandLabelWidth = 10
	flagLabelWidth    = 26
)

// helpCommand is the subcommand "redlock help".
type helpCommand struct {
	Path []string `arg:"" optional:"" name:"command" help:"Command, optionally followed by a subcommand."`

	topic *kong.Node
}

// Validate looks up the requested command. Kong calls it and reports its error as a usage error.
func (c *helpCommand) Validate(parsed *kong.Context) error {
	c.topic = parsed.Model.Node
	for _, name := range c.Path {
		i := slices.IndexFunc(c.topic.Children, func(child *kong.Node) bool { return child.Name == name })
		if i < 0 {
			return fmt.Errorf("unknown command %q; run \"%s --help\" for usage", name, c.topic.FullPath())
		}
		c.topic = c.topic.Children[i]
	}
	return nil
}

// Run prints the same text as the command's --help flag.
func (c *helpCommand) Run(streams cli.Streams) int {
	printHelp(streams.Stdout, c.topic)
	return cli.ExitOK
}

// printHelp prints the help of a command. A command with a default subcommand, such as "redlock chaos", shows the help
// file and flags of that subcommand.
func printHelp(out io.Writer, command *kong.Node) {
	runnable := cmp.Or(command.DefaultCmd, command)
	fileName := strings.ReplaceAll(strings.TrimPrefix(runnable.FullPath(), "redlock "), " ", "-")
	text, _ := helpFiles.ReadFile("help/" + fileName + ".txt") // TestHelpLayout fails if a file is missing.
	examples, details, _ := strings.Cut(string(text), descriptionHeading)

	fmt.Fprintf(out, "%s\n\nUsage:\n  %s\n\n%s", command.Help, usageLine(command), examples)
	printEntries(out, "Commands", commandLabelWidth, command.Children, func(child *kong.Node) (string, string) {
		return child.Name, child.Help
	})
	printEntries(out, "Arguments", flagLabelWidth, command.Positional, func(argument *kong.Value) (string, string) {
		return argument.Summary(), argument.Help
	})
	printFlags(out, runnable)
	fmt.Fprint(out, descriptionHeading, details)
}

// usageLine puts flags before arguments, because exec passes everything after its first argument to the job.
func usageLine(command *kong.Node) string {
	words := []string{command.FullPath()}
	switch {
	case command.DefaultCmd != nil:
		words = append(words, "[<command>]")
	case len(command.Children) > 0:
		words = append(words, "<command>")
	}
	words = append(words, command.FlagSummary(true), "[flags]")
	for _, argument := range command.Positional {
		if argument.PassthroughMode != kong.PassThroughModeNone {
			words = append(words, "--")
		}
		words = append(words, argument.Summary())
	}
	return strings.Join(slices.DeleteFunc(words, func(word string) bool { return word == "" }), " ")
}

// printFlags prints one section for each "group" tag, in order of first appearance, and the global flags last.
func printFlags(out io.Writer, command *kong.Node) {
	var titles []string
	groups := map[string][]*kong.Flag{}
	for _, flags := range slices.Backward(command.AllFlags(true)) {
		for _, flag := range flags {
			title := cmp.Or(flag.Tag.Group, "Global")
			if groups[title] == nil {
				titles = append(titles, title)
			}
			groups[title] = append(groups[title], flag)
		}
	}
	for _, title := range titles {
		printEntries(out, title+" flags", flagLabelWidth, groups[title], func(flag *kong.Flag) (string, string) {
			return flag.String(), kong.DefaultHelpValueFormatter(flag.Value)
		})
	}
}

// printEntries prints a two-column section, unless it would be empty.
func printEntries[T any](out io.Writer, heading string, labelWidth int, entries []T, describe func(T) (label, text string)) {
	const margins = 4 // Paragraph puts two spaces on each side of the label.
	if len(entries) > 0 {
		fmt.Fprintf(out, "\n%s:\n", heading)
	}
	page := display.Page{Out: out, Width: helpWidth}
	for _, entry := range entries {
		label, text := describe(entry)
		page.Paragraph(display.Normal.Sprintf("%-*s", labelWidth, label), text, labelWidth+margins)
	}
}
