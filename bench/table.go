package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/quorumlock/redlock/redlocktest"
)

// table is the result of a suite: a row for each thing measured, a column for each library.
type table struct {
	Suite, Command, Versions, Date string
	Cores                          int
	Columns                        []string
	Rows                           []row
	Notes                          []string

	quotes map[[2]string]string // the cells as a page shows them, by row and column
}

type row struct {
	Name  string
	Cells map[string]cell // by column
}

// cell is what the reader sees, and the numbers behind it.
type cell struct {
	Text    string
	Numbers numbers `json:",omitempty"`
}

var detail = regexp.MustCompile(`\[(.*?)\]`)

// set fills a cell. In its text $key is a number with two digits or three, and ${key.1} one with
// one decimal. What follows a | begins with a count of failures, and is left out if there are none.
// A page leaves out what stands in [brackets], also in the name of the row.
func (t *table) set(name, column, text string, n numbers) {
	if t.quotes == nil {
		t.quotes = map[[2]string]string{}
	}
	t.quotes[[2]string{t.label(detail.ReplaceAllString(name, "")), t.label(column)}] = n.format(detail.ReplaceAllString(text, ""))
	name, text = detail.ReplaceAllString(name, "$1"), detail.ReplaceAllString(text, "$1")
	if !slices.Contains(t.Columns, column) {
		t.Columns = append(t.Columns, column)
	}
	i := slices.IndexFunc(t.Rows, func(r row) bool { return r.Name == name })
	if i < 0 {
		i, t.Rows = len(t.Rows), append(t.Rows, row{name, map[string]cell{}})
	}
	t.Rows[i].Cells[column] = cell{n.format(text), n}
}

func (t *table) note(format string, args ...any) {
	t.Notes = append(t.Notes, fmt.Sprintf(format, args...))
}

// grid is the table itself in Markdown.
func (t *table) grid() string {
	var headers []string
	for _, c := range t.Columns {
		headers = append(headers, t.label(c))
	}
	text := "|  | " + strings.Join(headers, " | ") + " |\n|" + strings.Repeat(" --- |", len(t.Columns)+1) + "\n"
	for _, r := range t.Rows {
		text += "| " + t.label(r.Name)
		for _, c := range t.Columns {
			text += " | " + cmp.Or(r.Cells[c].Text, "–")
		}
		text += " |\n"
	}
	return text
}

// markdown is the table with what belongs to it.
func (t *table) markdown() string {
	foot := fmt.Sprintf("\n`%s`, %s, %d cores, %s\n", t.Command, t.Versions, t.Cores, t.Date)
	return strings.Join(slices.Concat([]string{t.grid()}, t.Notes, []string{foot}), "\n")
}

// save writes the table as JSON, if there is a file.
func (t *table) save(file string) error {
	text, err := json.MarshalIndent(t, "", "  ")
	if err != nil || file == "" {
		return err
	}
	return os.WriteFile(file, append(text, '\n'), 0o644)
}

// versions tells what was measured.
func versions() string {
	text := "redis-server ?"
	if m := regexp.MustCompile(`v=(\S+)`).FindStringSubmatch(redlocktest.ServerVersion()); m != nil {
		text = "redis-server " + m[1]
	}
	names := map[string]string{
		"github.com/redis/go-redis/v9": "go-redis", "github.com/go-redsync/redsync/v4": "redsync",
		"github.com/bsm/redislock": "redislock", "github.com/redis/rueidis": "rueidislock",
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, dep := range info.Deps {
			if name := names[dep.Path]; name != "" {
				text += ", " + name + " " + dep.Version
			}
		}
	}
	return text + ", " + runtime.Version()
}

// many is a number of things, of one as well.
func many(n int, things string) string {
	if n == 1 {
		things = strings.TrimSuffix(things, "s")
	}
	return fmt.Sprint(n, " ", things)
}
