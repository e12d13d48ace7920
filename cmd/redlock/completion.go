package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

type completionCmd struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"bash, zsh or fish."`
}

// bashScript has places for how a word leads to a command, and for the words behind each.
const bashScript = `_redlock() {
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

func (c completionCmd) run(a app) int {
	if c.Shell == "fish" {
		walk(a.commands, func(path []string, n *kong.Node) { completeFish(a.stdout, path, n) })
		return exitOK
	}
	if c.Shell == "zsh" { // which can do as bash does
		fmt.Fprintln(a.stdout, "autoload -U +X bashcompinit && bashcompinit")
	}
	var leads, words string
	walk(a.commands, func(path []string, n *kong.Node) {
		at := strings.Join(path, " ")
		if len(path) > 0 {
			leads += fmt.Sprintf("\t\t'%s %s') at='%s' ;;\n", strings.Join(path[:len(path)-1], " "), n.Name, at)
		}
		below, values, flags := choices(n)
		for _, flag := range flags {
			values = append(values, "--"+flag.Name)
		}
		words += fmt.Sprintf("\t'%s') words='%s' ;;\n", at, strings.Join(append(below, values...), " "))
	})
	fmt.Fprintf(a.stdout, bashScript, leads, words)
	return exitOK
}

// walk visits a command and those below it.
func walk(n *kong.Node, visit func(path []string, n *kong.Node), path ...string) {
	visit(path, n)
	for _, child := range n.Children {
		walk(child, visit, append(slices.Clip(path), child.Name)...)
	}
}

// choices are what may stand behind a command: those below it, the values of its arguments,
// its flags, and those of the command that is meant where none below it is named.
func choices(n *kong.Node) (below, values []string, flags []*kong.Flag) {
	for _, child := range n.Children {
		below = append(below, child.Name)
	}
	for _, p := range n.Positional {
		values = append(values, strings.Fields(strings.ReplaceAll(p.Enum, ",", " "))...)
	}
	return below, values, append(slices.Concat(n.AllFlags(true)...), cmp.Or(n.DefaultCmd, &kong.Node{}).Flags...)
}

func completeFish(out io.Writer, path []string, n *kong.Node) {
	const seen = "__fish_seen_subcommand_from "
	quote := strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace
	below, values, flags := choices(n)
	here := "__fish_use_subcommand"
	if len(path) > 0 {
		here = seen + strings.Join(path, "; and "+seen) + when(len(below) > 0, "; and not "+seen+strings.Join(below, " "), "")
	}
	for _, child := range n.Children {
		fmt.Fprintf(out, "complete -c redlock -f -n '%s' -a %s -d '%s'\n", here, child.Name, quote(child.Help))
	}
	if len(values) > 0 {
		fmt.Fprintf(out, "complete -c redlock -f -n '%s' -a '%s'\n", here, strings.Join(values, " "))
	}
	for _, flag := range flags {
		help, _, _ := strings.Cut(flag.Help, ". ")
		fmt.Fprintf(out, "complete -c redlock -n '%s' -l %s%s -d '%s'\n", here, flag.Name, when(flag.IsBool(), "", " -r"), quote(help))
	}
}
