// Package completioncmd implements "redlock completion", which prints a completion script for bash,
// zsh or fish. The script is generated from the grammar of the command line, so it always has the
// current subcommands and flags.
package completioncmd

import (
	"fmt"
	"io"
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
		cli.WalkCommands(c.Grammar, func(path []string, command *kong.Node) {
			writeFishRules(streams.Stdout, path, command)
		})
	case "zsh":
		// With bashcompinit loaded, zsh understands the script for bash.
		fmt.Fprintln(streams.Stdout, "autoload -U +X bashcompinit && bashcompinit")
		writeBashScript(streams.Stdout, c.Grammar)
	default:
		writeBashScript(streams.Stdout, c.Grammar)
	}
	return cli.ExitOK
}

// helpTopics copies the commands below parent without their flags and arguments, for completion after "redlock help".
// It omits help itself, because fish would treat that topic as already typed.
func helpTopics(parent *kong.Node) []*kong.Node {
	var topics []*kong.Node
	for _, command := range parent.Children {
		if command.Name != "help" {
			topics = append(topics, &kong.Node{Name: command.Name, Help: command.Help, Children: helpTopics(command)})
		}
	}
	return topics
}

// bashTemplate is the completion script for bash. The first %s is replaced by case branches that find the current
// subcommand from the words typed so far. The second %s is replaced by case branches that list the words that may
// follow each subcommand.
const bashTemplate = `_redlock() {
	local cur=${COMP_WORDS[COMP_CWORD]} at= words= i
	COMPREPLY=()
	for ((i = 1; i < COMP_CWORD; i++)); do
		if [ "${COMP_WORDS[i]}" = -- ]; then
			((i + 1 < COMP_CWORD)) || COMPREPLY=($(compgen -c -- "$cur"))
			return
		fi
		case "$at ${COMP_WORDS[i]}" in
%s		esac
	done
	case "$at" in
%s	esac
	COMPREPLY=($(compgen -W "$words" -- "$cur"))
}
complete -o default -F _redlock redlock
`

// writeBashScript fills in bashTemplate for all commands of the grammar.
func writeBashScript(out io.Writer, grammar *kong.Node) {
	var commandCases, wordCases string
	cli.WalkCommands(grammar, func(path []string, command *kong.Node) {
		fullName := strings.Join(path, " ")
		if len(path) > 0 {
			parentName := strings.Join(path[:len(path)-1], " ")
			commandCases += fmt.Sprintf("\t\t'%s %s') at='%s' ;;\n", parentName, command.Name, fullName)
		}
		words := append(subcommandNames(command), argumentValues(command)...)
		for _, flag := range acceptedFlags(command) {
			words = append(words, "--"+flag.Name)
		}
		wordCases += fmt.Sprintf("\t'%s') words='%s' ;;\n", fullName, strings.Join(words, " "))
	})
	fmt.Fprintf(out, bashTemplate, commandCases, wordCases)
}

// writeFishRules writes the fish rules for everything that may follow one command.
func writeFishRules(out io.Writer, path []string, command *kong.Node) {
	escape := strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace
	condition := fishCondition(path, command)
	for _, child := range command.Children {
		fmt.Fprintf(out, "complete -c redlock -f -n '%s' -a %s -d '%s'\n", condition, child.Name, escape(child.Help))
	}
	if values := argumentValues(command); len(values) > 0 {
		fmt.Fprintf(out, "complete -c redlock -f -n '%s' -a '%s'\n", condition, strings.Join(values, " "))
	}
	for _, flag := range acceptedFlags(command) {
		firstSentence, _, _ := strings.Cut(flag.Help, ". ")
		requiresValue := " -r"
		if flag.IsBool() {
			requiresValue = ""
		}
		fmt.Fprintf(out, "complete -c redlock -n '%s' -l %s%s -d '%s'\n",
			condition, flag.Name, requiresValue, escape(firstSentence))
	}
}

// fishCondition returns a fish condition that holds when the user has typed the given command and
// none of its subcommands.
func fishCondition(path []string, command *kong.Node) string {
	if len(path) == 0 {
		return "__fish_use_subcommand"
	}
	const seen = "__fish_seen_subcommand_from "
	condition := seen + strings.Join(path, "; and "+seen)
	if names := subcommandNames(command); len(names) > 0 {
		condition += "; and not " + seen + strings.Join(names, " ")
	}
	return condition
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
		values = append(values, strings.Fields(strings.ReplaceAll(argument.Enum, ",", " "))...)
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
