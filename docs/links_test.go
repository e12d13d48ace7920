package docs_test

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

var link = regexp.MustCompile(`\]\(([^()\s]*)\)`)

// Every link within the repository leads to a file, and to a heading in it if
// it names one.
func TestDocsLinks(t *testing.T) {
	all, checked := pages(t), 0
	for path, p := range all {
		for _, m := range p.undefined() {
			t.Errorf("%s: %s leads nowhere", path, m)
		}
		for i, line := range p.prose {
			for _, m := range link.FindAllStringSubmatch(line, -1) {
				if strings.Contains(m[1], ":") { // of the web
					continue
				}
				checked++
				file, anchor, _ := strings.Cut(m[1], "#")
				target := path
				if file != "" {
					target = filepath.Join(filepath.Dir(path), file)
				}
				if _, err := os.Stat(target); err != nil {
					t.Errorf("%s:%d: link to %s: %v", path, i+1, m[1], err)
				} else if anchor != "" && !all[target].anchors()[anchor] {
					t.Errorf("%s:%d: link to %s: no such heading", path, i+1, m[1])
				}
			}
		}
	}
	if checked == 0 {
		t.Error("no link found")
	}
}

// Comments, error messages and scripts send their readers to pages, so those pages and headings must exist.
func TestSourceNamesExistingPages(t *testing.T) {
	pagePath := regexp.MustCompile(`\bdocs/[a-z/]+\.md(#[a-z0-9-]+)?`)
	all := pages(t)
	sourceExtensions := []string{".go", ".lua", ".txt", ".sh", ".yaml", ".yml"}
	checked := 0
	require.NoError(t, filepath.WalkDir(".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && entry.Name() == ".git" {
			return fs.SkipDir
		}
		if entry.IsDir() || !slices.Contains(sourceExtensions, filepath.Ext(file)) {
			return nil
		}
		for _, named := range pagePath.FindAllString(read(t, file), -1) {
			checked++
			path, anchor, _ := strings.Cut(named, "#")
			if _, err := os.Stat(path); err != nil {
				t.Errorf("%s names %s, which does not exist", file, named)
			} else if anchor != "" && !all[filepath.FromSlash(path)].anchors()[anchor] {
				t.Errorf("%s names %s: no such heading", file, named)
			}
		}
		return nil
	}))
	if checked == 0 {
		t.Error("no file names a page")
	}
}

var (
	reference  = regexp.MustCompile(`\[(#\d+)\](\[([^\]]+)\])?`) // of an issue: [#1], or [#1][name] where two have it
	definition = regexp.MustCompile(`^\[([^\]]+)\]: https://\S+$`)
)

// undefined are the references of a page to issues that it does not define, and
// what it defines and does not refer to.
func (p page) undefined() (wrong []string) {
	defined, wanted := map[string]bool{}, map[string]bool{}
	for _, line := range p.prose {
		if m := definition.FindStringSubmatch(line); m != nil {
			defined[m[1]] = true
			continue
		}
		for _, m := range reference.FindAllStringSubmatch(line, -1) {
			name := cmp.Or(m[3], m[1])
			wanted[name] = true
			if !slices.ContainsFunc(p.prose, func(l string) bool { return strings.HasPrefix(l, "["+name+"]: ") }) {
				wrong = append(wrong, m[0])
			}
		}
	}
	for name := range defined {
		if !wanted[name] {
			wrong = append(wrong, name+", which nothing refers to,")
		}
	}
	return wrong
}

var (
	heading     = regexp.MustCompile(`^#+ +(.*?)\s*$`)
	punctuation = regexp.MustCompile(`[^\pL\p{Nd}_ -]`)
)

// anchors are those that GitHub gives the headings of a page.
func (p page) anchors() map[string]bool {
	found := map[string]bool{}
	for _, line := range p.prose {
		m := heading.FindStringSubmatch(link.ReplaceAllString(line, "]"))
		if m == nil {
			continue
		}
		slug := strings.ReplaceAll(strings.ToLower(punctuation.ReplaceAllString(m[1], "")), " ", "-")
		for n := 1; found[slug]; n++ {
			slug = strings.TrimSuffix(slug, "-"+strconv.Itoa(n-1)) + "-" + strconv.Itoa(n)
		}
		found[slug] = true
	}
	return found
}

// The checks find what they are there to find.
func TestDocsChecks(t *testing.T) {
	p, err := parse("x.md", "# One `two`, three\n## R1 to R16\n## R1 to R16\n```go\n# not a heading\n```\n[a](b#c) [d](https://e)\n")
	require.NoError(t, err)
	if fmt.Sprint(p.anchors(), p.blocks) != "map[one-two-three:true r1-to-r16:true r1-to-r16-1:true] [{go # not a heading\n x.md:5}]" {
		t.Error(p.anchors(), p.blocks)
	}
	if m := link.FindAllStringSubmatch(p.prose[6], -1); len(m) != 2 || m[0][1] != "b#c" {
		t.Errorf("links: %v", m)
	}
	p, err = parse("x.md", "[#1], [#2][two], [#3]\n[#1]: https://x\n[two]: https://x\n[#4]: https://x\n")
	if got := fmt.Sprint(p.undefined()); err != nil || got != "[[#3] #4, which nothing refers to,]" {
		t.Errorf("undefined: %s, %v", got, err)
	}
	if _, err := parse("x.md", "```go\n"); err == nil {
		t.Error("a block without an end is no error")
	}
}
