package main

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// measuredBy is the line below a table that names the command behind it.
var measuredBy = regexp.MustCompile("\\(`go -C bench run \\. ([^`]+)`\\)")

// page measures the tables of a page again: each one whose command stands below it is replaced.
func page(args []string) {
	if len(args) == 0 {
		check(errors.New("usage: go -C bench run . page FILE.md [SUITE ...]; without suites all tables are measured again"))
	}
	file, wanted := args[0], args[1:]
	read := func() string { return string(must(os.ReadFile(file))) }
	commands := slices.DeleteFunc(measuredBy.FindAllStringSubmatch(read(), -1), func(m []string) bool {
		_, _, ok := tableAbove(read(), m[0]) // or it is a figure in a sentence
		return !ok || len(wanted) > 0 && !slices.Contains(wanted, strings.Fields(m[1])[0])
	})
	for _, suite := range wanted { // rather now than after minutes
		if !slices.ContainsFunc(commands, func(m []string) bool { return strings.Fields(m[1])[0] == suite }) {
			check(fmt.Errorf("%s: no table of a suite %q is there", file, suite))
		}
	}
	if len(commands) == 0 {
		check(fmt.Errorf("%s: no table is there", file))
	}
	for _, m := range commands {
		r := must(parse(strings.Fields(m[1])))
		check(r.measure())
		before, after, ok := tableAbove(read(), m[0]) // who edits the page meanwhile keeps what he wrote
		if !ok {
			check(fmt.Errorf("the table of %s is no longer on the page", m[0]))
		}
		check(os.WriteFile(file, []byte(before+r.grid()+after), 0o644))
		fmt.Printf("%s: %s\n", file, r.Command)
	}
}

// tableAbove cuts out the last table before a command, under the same heading. It starts with
// an empty cell, as those of the suites do.
func tableAbove(text, command string) (before, after string, ok bool) {
	above, _, ok := strings.Cut(text, command)
	from := strings.LastIndex(above, "\n|  |") + 1
	for after = text[from:]; strings.HasPrefix(after, "|"); {
		_, after, _ = strings.Cut(after, "\n")
	}
	return text[:from], after, ok && from > 0 && !strings.Contains(above[from:], "\n#")
}
