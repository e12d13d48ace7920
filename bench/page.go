package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// measuredBy is the line below a table that names the command behind it.
var measuredBy = regexp.MustCompile("\\(`go -C bench run \\. ([^`]+)`\\)")

// page measures the tables of a page again, each by the command below it.
func page(args []string) {
	if len(args) == 0 {
		check(errors.New("usage: go -C bench run . page FILE.md [SUITE ...] (regenerates all tables by default)"))
	}
	file, wanted := args[0], args[1:]
	read := func() string { return string(must(os.ReadFile(file))) }
	commands := slices.DeleteFunc(measuredBy.FindAllStringSubmatch(read(), -1), func(m []string) bool {
		_, old, _ := tableAbove(read(), m[0]) // or it is a figure in a sentence
		return old == "" || len(wanted) > 0 && !slices.Contains(wanted, strings.Fields(m[1])[0])
	})
	for _, suite := range wanted { // rather now than after minutes
		if !slices.ContainsFunc(commands, func(m []string) bool { return strings.Fields(m[1])[0] == suite }) {
			check(fmt.Errorf("%s: no table found for suite %q", file, suite))
		}
	}
	if len(commands) == 0 {
		check(fmt.Errorf("%s: no benchmark tables found", file))
	}
	for _, m := range commands {
		r := must(parse(strings.Fields(m[1])))
		check(r.measure())
		before, old, after := tableAbove(read(), m[0]) // the page may have been edited meanwhile
		if old == "" {
			check(fmt.Errorf("the table for %s was removed from the page during the run", m[0]))
		}
		check(os.WriteFile(file, []byte(before+cmp.Or(r.refill(old), r.grid())+after), 0o644))
		fmt.Printf("%s: %s\n", file, r.Command)
	}
}

// tableAbove cuts out the last table before a command, if no heading and no other command stands between
// them. It starts with an empty cell, as those of the suites do.
func tableAbove(text, command string) (before, grid, after string) {
	above, _, ok := strings.Cut(text, command)
	from := strings.LastIndex(above, "\n|  |") + 1
	if !ok || from == 0 || strings.Contains(above[from:], "\n#") || measuredBy.MatchString(above[from:]) {
		return text, "", ""
	}
	for after = text[from:]; strings.HasPrefix(after, "|"); {
		_, after, _ = strings.Cut(after, "\n")
	}
	return text[:from], text[from : len(text)-len(after)], after
}

// refill gives the table of a page new figures in the rows and columns that it has, which may be swapped.
// It returns "" if there is no row, or a figure that the suite does not have: then the page gets the whole table.
func (t *table) refill(old string) string {
	cells := func(line string) []string { return strings.Split(strings.Trim(line, "| "), " | ") }
	lines, fresh := strings.Split(strings.TrimSpace(old), "\n"), table{}
	for _, line := range lines[min(2, len(lines)):] {
		was := cells(line)
		for i, column := range cells(lines[0]) {
			text := cmp.Or(t.quotes[[2]string{was[0], column}], t.quotes[[2]string{column, was[0]}])
			if text == "" && (i+1 >= len(was) || was[i+1] != "–") {
				return ""
			}
			fresh.set(was[0], column, text, nil)
		}
	}
	if fresh.Rows == nil {
		return ""
	}
	return fresh.grid()
}
