package execcmd

import (
	"cmp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// TakeLongLists extracts the two lists that may be too long for the parser: the lock names after the first, and the
// job's arguments. args starts with "exec", and flags describes that subcommand's flags. toParse is the remainder for
// the parser. own is args up to and including the job's program, the only part that messages may repeat.
func (c *Command) TakeLongLists(flags []*kong.Flag, args []string) (toParse, own []string) {
	toParse = []string{args[0]}
	rest := args[1:]
	hasName := false
	for len(rest) > 0 && isFlag(rest[0]) && rest[0] != "--" {
		words := rest[:1]
		if len(rest) > 1 && needsValue(flags, rest[0]) {
			words = rest[:2]
		}
		rest = rest[len(words):]
		c.flockErr = cmp.Or(c.flockErr, rejectFlockFlag(words[0]))
		name, isName := nameIn(words)
		if isName && hasName {
			c.moreNames = append(c.moreNames, name)
			continue
		}
		hasName = hasName || isName
		toParse = append(toParse, words...)
	}
	program := rest[:min(1, len(rest))]
	if len(rest) > 1 && rest[0] == "--" {
		program = rest[:2]
	}
	c.jobArgs = rest[len(program):]
	return append(toParse, program...), args[:len(args)-len(c.jobArgs)]
}

func isFlag(word string) bool { return strings.HasPrefix(word, "-") && word != "-" }

// needsValue reports whether the next word is the value of this flag. Short flags may be joined, as in "-qE 3".
func needsValue(flags []*kong.Flag, word string) bool {
	return slices.ContainsFunc(flags, func(flag *kong.Flag) bool {
		if flag.IsBool() {
			return false
		}
		if name, isLong := strings.CutPrefix(word, "--"); isLong {
			return name == flag.Name
		}
		// Anything after the letter is its value. A flag without a letter has 0, which no argument contains.
		return strings.IndexRune(word, flag.Short) == len(word)-1
	})
}

// nameIn returns the value of a flag, and whether the words are a valid --name.
func nameIn(words []string) (name string, found bool) {
	if len(words) == 1 {
		return strings.CutPrefix(words[0], "--name=")
	}
	return words[1], words[0] == "--name" && !isFlag(words[1])
}
