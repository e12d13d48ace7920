package completioncmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
)

// lookupTemplate is the part that bash and zsh share. Its function takes the words before the cursor, and sets the
// caller's variables kind and choices to describe the next word. The kind is "word" for a subcommand or flag, a
// valueKind after a flag, and "command" and then "file" after "--". Bash passes the "=" of a flag as a separate word.
//
// The first %s is replaced by case branches for each subcommand and each flag that has a value. The second %s is
// replaced by case branches that list the words that may follow each subcommand.
const lookupTemplate = `_redlock_lookup() {
	local at= typed
	kind=word
	for typed in "$@"; do
		case "$kind $typed" in
		'word '*) ;;
		'command '* | 'file '*) kind=file; continue ;;
		*' =') continue ;;
		*) kind=word; continue ;;
		esac
		case "$at $typed" in
		"$at --") kind=command ;;
%s		esac
	done
	[ "$kind" = word ] || return 0
	case "$at" in
%s	esac
}
`

// bashScript follows lookupTemplate. Bash falls back to file names if there is no match, which suits the paths of
// "chaos replay" but not the value of a flag. Bash 3.2 lacks compopt, and always falls back.
const bashScript = `_redlock() {
	local cur=${COMP_WORDS[COMP_CWORD]} kind= choices= listed=
	_redlock_lookup "${COMP_WORDS[@]:1:COMP_CWORD-1}"
	COMPREPLY=()
	# Bash also splits words at "=" and at the colons of a URL.
	case "$kind ${COMP_WORDS[COMP_CWORD-1]} $cur" in
	*' =') cur= ;;
	'word : '* | 'word '*' :') kind=choice choices= ;;
	esac
	case $kind in
	file) ;;
	command) COMPREPLY=($(compgen -c -- "$cur")) ;;
	word) COMPREPLY=($(compgen -W "$choices" -- "$cur")) ;;
	directory) compopt +o default -o dirnames 2>/dev/null ;;
	*)
		compopt +o default 2>/dev/null
		[[ $kind == list && $cur == *,* ]] && listed=${cur%,*},
		COMPREPLY=($(compgen -P "$listed" -W "$choices" -- "${cur#"$listed"}"))
		;;
	esac
	return 0
}
complete -o default -F _redlock redlock
`

// zshScript follows lookupTemplate.
const zshScript = `_redlock() {
	local kind= choices=
	local -a before=("${(@)words[2,CURRENT-1]}")
	if [[ $PREFIX == --*=* ]]; then
		before+=("${PREFIX%%=*}")
		compset -P 1 '*='
	fi
	_redlock_lookup "${before[@]}"
	case $kind in
	file) _files ;;
	command) _command_names -e ;;
	word) compadd -- ${=choices} || _files ;;
	directory) _files -/ ;;
	list) compset -P '*,'; compadd -- ${=choices} ;;
	choice) compadd -- ${=choices} ;;
	esac
}
compdef _redlock redlock
`

// writeLookup fills in lookupTemplate for all commands of the grammar.
func writeLookup(out io.Writer, grammar *kong.Node) {
	var typedCases, choiceCases string
	cli.WalkCommands(grammar, func(path []string, command *kong.Node) {
		fullName := strings.Join(path, " ")
		if len(path) > 0 {
			parentName := strings.Join(path[:len(path)-1], " ")
			typedCases += fmt.Sprintf("\t\t'%s %s') at='%s' ;;\n", parentName, command.Name, fullName)
		}
		words := append(subcommandNames(command), argumentValues(command)...)
		for _, flag := range acceptedFlags(command) {
			words = append(words, "--"+flag.Name)
			if !flag.IsBool() {
				typedCases += valueCase(fullName, flag)
			}
		}
		choiceCases += fmt.Sprintf("\t'%s') choices='%s' ;;\n", fullName, strings.Join(words, " "))
	})
	fmt.Fprintf(out, lookupTemplate, typedCases, choiceCases)
}

// valueCase returns the case branch for a flag that has a value.
func valueCase(commandName string, flag *kong.Flag) string {
	pattern := fmt.Sprintf("'%s --%s'", commandName, flag.Name)
	if flag.Short != 0 {
		pattern += fmt.Sprintf(" | '%s -%c'", commandName, flag.Short)
	}
	kind, choices := valuesOf(flag)
	return fmt.Sprintf("\t\t%s) kind=%s choices='%s' ;;\n", pattern, kind, choices)
}
