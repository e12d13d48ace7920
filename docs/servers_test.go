package docs_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/redis/address"
	"github.com/quorumlock/redlock/redlock"
)

// Each example address in servers.md parses as exactly one node. Nothing is dialled.
func TestExampleAddressesParse(t *testing.T) {
	examples := columnCells("Address", mustParsePages(t)["docs/servers.md"])
	if len(examples) == 0 {
		t.Fatal("docs/servers.md has no table with an Address column")
	}
	for _, cell := range examples {
		text := strings.ReplaceAll(strings.Trim(cell, "`"), "PORT", "6379")
		if list := redlock.SplitNodes(text); !slices.Equal(list, []string{text}) {
			t.Errorf("%s is split into %q", cell, list)
		}
		if _, err := address.Parse(text); err != nil {
			t.Errorf("%s: %v", cell, err)
		}
	}
}

// The server versions that internals/servers.md lists as tested are exactly the versions that .ci/run requires.
func TestDocumentedServerVersionsMatchCI(t *testing.T) {
	script, text := mustReadFile(t, ".ci/servers.sh"), mustReadFile(t, "docs/internals/servers.md")
	for step, function := range map[string]string{"servers": "servers", "newest": "newest_servers"} {
		_, body, _ := strings.Cut(script, "\n"+function+"() {\n")
		body, _, _ = strings.Cut(body, "\n}\n")
		required := serverVersions(`require_version "\$directory/(\w+)" (\d+\.\d+)`, body)
		documented := serverVersions(`\| (\w+) (\d+\.\d+)\.\d+ \| .\.ci/run `+step, text)
		if len(required) == 0 || !slices.Equal(documented, required) {
			t.Errorf(".ci/run %s tests %q, but docs/internals/servers.md names %q", step, required, documented)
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

// columnCells returns the non-empty cells of all table columns with the given heading.
func columnCells(heading string, p page) (found []string) {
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
