package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// chart is one number of some rows of a table, as bars. Its file is named after that of the table, with more behind it.
type chart struct {
	more, title string
	rows        string // a regular expression
	numbers     []string
}

var drawn = map[string][]chart{ // by suite
	"throughput": {
		{"", "Five masters: locks per second", `^(8|64) goroutines$`, []string{"rate"}},
		{"-one-node", "One node: locks per second", `^(8|64) goroutines$`, []string{"rate"}},
	},
	"contend":  {{"", "Many want one name: the wait in ms", `^(8|32) waiters: wait$`, []string{"p99"}}},
	"handover": {{"", "From Unlock here to Lock there, in ms", `^Unlock`, []string{"p50", "p99"}}},
	"nodes":    {{"", "Locks per second by number of masters", ``, []string{"rate"}}},
}

// charts draws what it can of the results that are kept in a directory, beside them.
func charts(args []string) {
	if len(args) != 1 {
		check(errors.New("usage: go -C bench run . charts DIR, where suites have written to with --json"))
	}
	none := fmt.Errorf("%s: no results of a suite that has a chart", args[0])
	for _, file := range must(filepath.Glob(filepath.Join(args[0], "*.json"))) {
		var t table
		if err := json.Unmarshal(must(os.ReadFile(file)), &t); err != nil {
			check(fmt.Errorf("%s: %w", file, err))
		}
		for _, c := range drawn[t.Suite] {
			svg, ok := c.draw(t)
			if !ok {
				check(fmt.Errorf("%s: nothing to draw in it: was the suite cut short?", file))
			}
			name := strings.TrimSuffix(file, ".json") + c.more + ".svg"
			check(os.WriteFile(name, []byte(svg), 0o644))
			fmt.Println(name)
			none = nil
		}
	}
	check(none)
}

// draw has a panel for each row and number, and in it a bar for each column. All bars of a number have one scale.
func (c chart) draw(t table) (svg string, ok bool) {
	y := 0
	line := func(text string) {
		y += 20
		svg += fmt.Sprintf("<text x='10' y='%d'>%s</text>\n", y, html.EscapeString(strings.ReplaceAll(text, "`", "")))
	}
	line(c.title)
	for _, key := range c.numbers {
		most := 1e-9
		for _, r := range t.Rows {
			for _, cell := range r.Cells {
				most = max(most, cell.Numbers[key])
			}
		}
		for _, r := range t.Rows {
			if !regexp.MustCompile(c.rows).MatchString(r.Name) {
				continue
			}
			y += 10
			line(r.Name + " (" + key + ")")
			for _, column := range t.Columns {
				value, has := r.Cells[column].Numbers[key]
				if has && (t.Suite != "throughput" || strings.HasSuffix(column, ", one node") == (c.more != "")) {
					line(column + ": " + short(value))
					svg += fmt.Sprintf("<rect x='330' y='%d' width='%.1f' height='14' fill='steelblue'/>\n", y-12, 380*value/most)
					ok = true
				}
			}
		}
	}
	y += 10
	line(fmt.Sprintf("%s, %d cores, %s", strings.Split(t.Versions, ",")[0], t.Cores, t.Date))
	return fmt.Sprintf("<svg xmlns='http://www.w3.org/2000/svg' width='720' height='%d' font-family='sans-serif' font-size='13'>\n"+
		"<rect width='100%%' height='100%%' fill='white'/>\n%s</svg>\n", y+10, svg), ok
}
