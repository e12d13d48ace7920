// Package completioncmd implements "redlock completion", which prints a completion script for bash,
// zsh or fish. The script is generated from the grammar of the command line, so it always has the
// current subcommands and flags.
package completioncmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
)

// Command holds the argument of "redlock completion".
type Command struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"Target shell: bash, zsh or fish."`

	// Grammar is the root of all subcommands and flags. Package main sets it before calling Run.
	Grammar *kong.Node `kong:"-"`
}

// Run prints the completion script for the chosen shell.
func (c *Command) Run(streams cli.Streams) int {
	for _, command := range c.Grammar.Children {
		if command.Name == "help" {
			command.Children = helpTopics(c.Grammar)
		}
	}
	switch c.Shell {
	case "fish":
		writeFishScript(streams.Stdout, c.Grammar)
	case "zsh":
		writeLookup(streams.Stdout, c.Grammar)
		fmt.Fprint(streams.Stdout, zshScript)
	default:
		writeLookup(streams.Stdout, c.Grammar)
		fmt.Fprint(streams.Stdout, bashScript)
	}
	return cli.ExitOK
}

// helpTopics copies the commands below parent without their flags and arguments, for completion after "redlock help".
// It omits help itself.
func helpTopics(parent *kong.Node) []*kong.Node {
	var topics []*kong.Node
	for _, command := range parent.Children {
		if command.Name != "help" {
			topics = append(topics, &kong.Node{Name: command.Name, Help: command.Help, Children: helpTopics(command)})
		}
	}
	return topics
}

// subcommandNames returns the names of the commands directly below a command.
func subcommandNames(command *kong.Node) []string {
	var names []string
	for _, child := range command.Children {
		names = append(names, child.Name)
	}
	return names
}

// argumentValues returns the allowed values of those positional arguments that are enumerations.
func argumentValues(command *kong.Node) []string {
	var values []string
	for _, argument := range command.Positional {
		values = append(values, enumValues(argument)...)
	}
	return values
}

// acceptedFlags returns the flags of a command, of its parents, and of its default subcommand.
func acceptedFlags(command *kong.Node) []*kong.Flag {
	flags := slices.Concat(command.AllFlags(true)...)
	if command.DefaultCmd != nil {
		flags = append(flags, command.DefaultCmd.Flags...)
	}
	return slices.DeleteFunc(flags, func(flag *kong.Flag) bool { return flag.Hidden })
}

func enumValues(value *kong.Value) []string {
	return strings.Fields(strings.ReplaceAll(value.Enum, ",", " "))
}

// valueKind says how the value of a flag is completed. The scripts for bash and zsh use the same words.
type valueKind string

const (
	// choiceValue is one of a fixed set of words. The set is empty for a value that cannot be completed, such as a
	// duration.
	choiceValue valueKind = "choice"
	// listValue is a comma-separated list of such words.
	listValue      valueKind = "list"
	directoryValue valueKind = "directory"
)

// choiceList is implemented by the type of a flag that takes a list of fixed words.
type choiceList interface{ Choices() []string }

// valuesOf returns how to complete the value of a flag, and the words to choose from, separated by spaces.
func valuesOf(flag *kong.Flag) (kind valueKind, choices string) {
	if list, ok := flag.Target.Interface().(choiceList); ok {
		return listValue, strings.Join(list.Choices(), " ")
	}
	if flag.PlaceHolder == "DIR" {
		return directoryValue, ""
	}
	return choiceValue, strings.Join(enumValues(flag.Value), " ")
}
