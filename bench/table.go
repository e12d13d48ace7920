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

// table holds the results of a suite. Its exported fields are the --json output.
type table struct {
	Suite, Command, Versions, Date string
	Cores                          int
	Columns                        []string
	Rows                           []row
	Notes                          []string

	pageCells map[[2]string]string // cell texts without their details, by row and column label
}

type row struct {
	Name  string
	Cells map[string]cell // by column
}

// cell holds the printed text of a result and the numbers that it is based on.
type cell struct {
	Text    string
	Numbers numbers `json:",omitempty"`
}

var detail = regexp.MustCompile(`\[(.*?)\]`)

// set fills a cell by expanding the template text with the values in n:
//
//   - $key is a value formatted by formatNumber, and ${key.1} is a value with one decimal.
//   - Text after a | must begin with a failure count, and is omitted if the count is 0.
//   - Text in [brackets] is a detail that refill omits from documentation pages. Row names can also contain details.
func (t *table) set(name, column, text string, n numbers) {
	if t.pageCells == nil {
		t.pageCells = map[[2]string]string{}
	}
	t.pageCells[[2]string{t.label(detail.ReplaceAllString(name, "")), t.label(column)}] = n.format(detail.ReplaceAllString(text, ""))
	name = detail.ReplaceAllString(name, "$1")
	text = detail.ReplaceAllString(text, "$1")
	if !slices.Contains(t.Columns, column) {
		t.Columns = append(t.Columns, column)
	}
	i := slices.IndexFunc(t.Rows, func(r row) bool { return r.Name == name })
	if i < 0 {
		i = len(t.Rows)
		t.Rows = append(t.Rows, row{name, map[string]cell{}})
	}
	t.Rows[i].Cells[column] = cell{n.format(text), n}
}

func (t *table) note(format string, args ...any) {
	t.Notes = append(t.Notes, fmt.Sprintf(format, args...))
}

// grid returns the rows and columns as a Markdown table.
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

// markdown returns the grid, followed by the notes and a footer that describes the run.
func (t *table) markdown() string {
	foot := fmt.Sprintf("\n`%s`, %s, %d cores, %s\n", t.Command, t.Versions, t.Cores, t.Date)
	return strings.Join(slices.Concat([]string{t.grid()}, t.Notes, []string{foot}), "\n")
}

// save writes the table to file as JSON, unless file is empty.
func (t *table) save(file string) error {
	text, err := json.MarshalIndent(t, "", "  ")
	if err != nil || file == "" {
		return err
	}
	return os.WriteFile(file, append(text, '\n'), 0o644)
}

// versions lists the versions of Redis, the other libraries and Go.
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

// plural formats a count with a plural noun, whose final "s" it drops if n is 1.
func plural(n int, noun string) string {
	if n == 1 {
		noun = strings.TrimSuffix(noun, "s")
	}
	return fmt.Sprint(n, " ", noun)
}
