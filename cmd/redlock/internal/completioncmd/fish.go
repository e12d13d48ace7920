package completioncmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
)

// fishTemplate begins the script for fish. The %s is replaced by the quoted full names of all commands.
//
// The function __redlock_at reports whether its argument is the command that has been typed, and no "--" follows.
// __redlock_job completes the words after "--" as a command line of their own. __redlock_list completes the last item of
// a comma-separated list.
const fishTemplate = `function __redlock_at
	set -l at redlock
	for typed in (commandline -opc)
		contains -- $typed --; and return 1
		contains -- "$at $typed" %s; and set at "$at $typed"
	end
	test "$at" = "$argv"
end
function __redlock_job
	set -l typed (commandline -opc)
	set -e typed[1..(contains -i -- -- $typed)]
	set -l line (string escape -- $typed) (commandline -ct)
	complete --do-complete="$line"
end
function __redlock_list
	set -l listed (commandline -ct | string replace -r -- '^--[^=]*=' '' | string match -r -- '.*,')
	string join \n -- "$listed"$argv
end
complete -c redlock -f -n 'contains -- -- (commandline -opc)' -a '(__redlock_job)'
`

func writeFishScript(out io.Writer, grammar *kong.Node) {
	var names []string
	var rules strings.Builder
	cli.WalkCommands(grammar, func(path []string, command *kong.Node) {
		name := strings.TrimSpace("redlock " + strings.Join(path, " "))
		names = append(names, fishQuote(name))
		writeFishRules(&rules, name, command)
	})
	fmt.Fprintf(out, fishTemplate, strings.Join(names, " "))
	fmt.Fprint(out, rules.String())
}

// writeFishRules writes the fish rules for everything that may follow one command.
func writeFishRules(out io.Writer, fullName string, command *kong.Node) {
	rule := "complete -c redlock -n " + fishQuote("__redlock_at "+fullName)
	for _, child := range command.Children {
		fmt.Fprintf(out, "%s -f -a %s -d %s\n", rule, child.Name, fishQuote(child.Help))
	}
	if values := argumentValues(command); len(values) > 0 {
		fmt.Fprintf(out, "%s -f -a %s\n", rule, fishQuote(strings.Join(values, " ")))
	}
	for _, flag := range acceptedFlags(command) {
		names := "-l " + flag.Name
		if flag.Short != 0 {
			names += " -s " + string(flag.Short)
		}
		firstSentence, _, _ := strings.Cut(flag.Help, ". ")
		fmt.Fprintf(out, "%s %s%s -d %s\n", rule, names, fishValueOptions(flag), fishQuote(firstSentence))
	}
}

// fishValueOptions returns the options of a rule that complete the value of a flag. The option -x requires a value, and
// excludes file names.
func fishValueOptions(flag *kong.Flag) string {
	kind, choices := valuesOf(flag)
	switch {
	case flag.IsBool():
		return ""
	case kind == directoryValue:
		choices = "(__fish_complete_directories)"
	case kind == listValue:
		choices = "(__redlock_list " + choices + ")"
	case choices == "":
		return " -x"
	}
	return " -x -a " + fishQuote(choices)
}

func fishQuote(text string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(text) + "'"
}
