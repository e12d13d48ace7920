package docs_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/redis/address"
	"github.com/quorumlock/redlock/redlock"
)

// Each string that servers.md offers to paste is one address that the parser accepts. Nothing is dialled.
func TestStringsToPaste(t *testing.T) {
	offered := cellsUnder("Address", pages(t)["docs/servers.md"])
	if len(offered) == 0 {
		t.Fatal("docs/servers.md has no table with an Address column")
	}
	for _, cell := range offered {
		text := strings.ReplaceAll(strings.Trim(cell, "`"), "PORT", "6379")
		if list := redlock.SplitNodes(text); !slices.Equal(list, []string{text}) {
			t.Errorf("%s is split into %q", cell, list)
		}
		if _, err := address.Parse(text); err != nil {
			t.Errorf("%s: %v", cell, err)
		}
	}
}

// The versions that internals/servers.md names for a step of .ci/run are those that the step demands, and no others.
func TestTestedVersions(t *testing.T) {
	script, text := read(t, ".ci/servers.sh"), read(t, "docs/internals/servers.md")
	for step, function := range map[string]string{"servers": "servers", "newest": "newest_servers"} {
		_, body, _ := strings.Cut(script, "\n"+function+"() {\n")
		body, _, _ = strings.Cut(body, "\n}\n")
		demanded := serverVersions(`require_version "\$folder/(\w+)" (\d+\.\d+)`, body)
		claimed := serverVersions(`\| (\w+) (\d+\.\d+)\.\d+ \| .\.ci/run `+step, text)
		if len(demanded) == 0 || !slices.Equal(claimed, demanded) {
			t.Errorf(".ci/run %s tests %q, but docs/internals/servers.md names %q", step, demanded, claimed)
		}
	}
}

// serverVersions returns the matches of a pattern whose groups are a server and its version, in lower case.
func serverVersions(pattern, text string) (found []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, strings.ToLower(match[1])+" "+match[2])
	}
	return found
}

// cellsUnder returns the cells that are not empty of all columns with this heading.
func cellsUnder(heading string, p page) (found []string) {
	const outsideSuchTable = -1
	column := outsideSuchTable
	for _, line := range p.prose {
		cells := strings.Split(line, "|")
		switch {
		case !strings.HasPrefix(line, "|"):
			column = outsideSuchTable
		case column == outsideSuchTable:
			column = slices.Index(cells, " "+heading+" ")
		case strings.Trim(cells[column], "- ") != "":
			found = append(found, strings.TrimSpace(cells[column]))
		}
	}
	return found
}
