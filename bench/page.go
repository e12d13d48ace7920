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

// commandCaption matches the caption below a table, which gives the command that generates the table.
var commandCaption = regexp.MustCompile("\\(`go -C bench run \\. ([^`]+)`\\)")

// updatePage regenerates the tables in a Markdown file by running the command below each table.
func updatePage(args []string) {
	if len(args) == 0 {
		abortOnError(errors.New("usage: go -C bench run . page FILE.md [SUITE ...] (regenerates all tables by default)"))
	}
	file, wanted := args[0], args[1:]
	read := func() string { return string(must(os.ReadFile(file))) }
	commands := slices.DeleteFunc(commandCaption.FindAllStringSubmatch(read(), -1), func(m []string) bool {
		_, old, _ := tableAbove(read(), m[0]) // A command without a table belongs to a measurement in the prose.
		return old == "" || len(wanted) > 0 && !slices.Contains(wanted, strings.Fields(m[1])[0])
	})
	for _, suite := range wanted { // Fail now rather than after minutes of measuring.
		if !slices.ContainsFunc(commands, func(m []string) bool { return strings.Fields(m[1])[0] == suite }) {
			abortOnError(fmt.Errorf("%s: no table found for suite %q", file, suite))
		}
	}
	if len(commands) == 0 {
		abortOnError(fmt.Errorf("%s: no benchmark tables found", file))
	}
	for _, m := range commands {
		r := must(parseArgs(strings.Fields(m[1])))
		abortOnError(r.measure())
		before, old, after := tableAbove(read(), m[0]) // The page may have been edited during the run.
		if old == "" {
			abortOnError(fmt.Errorf("the table for %s was removed from the page during the run", m[0]))
		}
		abortOnError(os.WriteFile(file, []byte(before+cmp.Or(r.refill(old), r.grid())+after), 0o644))
		fmt.Printf("%s: %s\n", file, r.Command)
	}
}

// tableAbove splits text around the last table before command. It recognizes generated tables by their empty first
// cell. grid is empty if there is no such table, or if a heading or another command comes between the two.
func tableAbove(text, command string) (before, grid, after string) {
	above, _, ok := strings.Cut(text, command)
	from := strings.LastIndex(above, "\n|  |") + 1
	if !ok || from == 0 || strings.Contains(above[from:], "\n#") || commandCaption.MatchString(above[from:]) {
		return text, "", ""
	}
	for after = text[from:]; strings.HasPrefix(after, "|"); {
		_, after, _ = strings.Cut(after, "\n")
	}
	return text[:from], text[from : len(text)-len(after)], after
}

// refill returns the Markdown table old with updated values. The old table may be a subset of the results, and may be
// transposed. refill returns "" if old has no rows or has a cell that the suite did not measure.
func (t *table) refill(old string) string {
	cells := func(line string) []string { return strings.Split(strings.Trim(line, "| "), " | ") }
	lines := strings.Split(strings.TrimSpace(old), "\n")
	var fresh table
	for _, line := range lines[min(2, len(lines)):] {
		oldCells := cells(line)
		for i, column := range cells(lines[0]) {
			text := cmp.Or(t.pageCells[[2]string{oldCells[0], column}], t.pageCells[[2]string{column, oldCells[0]}])
			if text == "" && (i+1 >= len(oldCells) || oldCells[i+1] != "–") {
				return ""
			}
			fresh.set(oldCells[0], column, text, nil)
		}
	}
	if fresh.Rows == nil {
		return ""
	}
	return fresh.grid()
}
