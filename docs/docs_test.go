package docs_test

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

func TestMain(m *testing.M) {
	if err := os.Chdir(".."); err != nil { // files are named from the root of the module
		panic(err)
	}
	_ = flag.Set("test.parallel", "4") // Some tests mostly wait. The command line can still choose another number.
	m.Run()
}

// page is a text for users: its prose, and its blocks of code.
type page struct {
	prose  []string // by line; empty within a block
	blocks []block
}

type block struct {
	lang, text string
	at         string // the file and its first line there
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	return string(text)
}

// glob fails where it finds nothing: a test of nothing would pass.
func glob(t *testing.T, pattern string) []string {
	t.Helper()
	found, err := filepath.Glob(pattern)
	if len(found) == 0 {
		t.Fatalf("no %s (%v)", pattern, err)
	}
	return found
}

// pages are all texts in Markdown that this module shows its users, by their paths.
func pages(t *testing.T) map[string]page {
	all := map[string]page{}
	for _, path := range slices.Concat(glob(t, "*.md"), glob(t, "docs/*.md"), glob(t, "docs/internals/*.md"), glob(t, "examples/*.md")) {
		p, err := parse(path, read(t, path))
		require.NoError(t, err)
		all[path] = p
	}
	return all
}

// blocks are those of all pages in a language. There must be one.
func blocks(t *testing.T, lang string) (list []block) {
	for _, p := range pages(t) {
		list = append(list, slices.DeleteFunc(p.blocks, func(b block) bool { return b.lang != lang })...)
	}
	if len(list) == 0 {
		t.Fatalf("no block of %s", lang)
	}
	return list
}

func parse(path, text string) (page, error) {
	var p page
	var open *block
	for i, line := range strings.Split(text, "\n") {
		lang, fence := strings.CutPrefix(line, "```")
		switch {
		case fence && open == nil:
			open = &block{lang: lang, at: fmt.Sprint(path, ":", i+2)}
		case fence:
			p.blocks = append(p.blocks, *open)
			open = nil
		case open != nil:
			open.text += line + "\n"
		}
		if fence || open != nil {
			line = ""
		}
		p.prose = append(p.prose, line)
	}
	if open != nil {
		return p, fmt.Errorf("%s: the block of code does not end", open.at)
	}
	return p, nil
}

// Every Go block builds: programs as they stand, declarations and statements
// within what stands around them in a program of the reader's. All are files of
// one package, so that one build does.
func TestDocsGo(t *testing.T) {
	t.Parallel()
	dir, args := t.TempDir(), []string{"build", "-gcflags=-N -l"} // nothing of it is run
	programs, all := 0, blocks(t, "go")
	for _, b := range all {
		text, isProgram := strings.CutPrefix(b.text, "package main\n")
		switch {
		case !isProgram:
			text = surround(text)
		case !strings.Contains(text, "\nfunc main() {\n"):
			t.Errorf("%s: a program without main", b.at)
		default:
			programs++
		}
		file := filepath.Join(dir, strings.NewReplacer("/", "_", ".", "_", ":", "_").Replace(b.at)+".go")
		require.NoError(t, os.WriteFile(file, []byte("package part\n"+strings.Replace(text, "func main() {", "func _() {", 1)), 0o600))
		args = append(args, file)
	}
	if programs == 0 || programs == len(all) {
		t.Errorf("%d programs among %d blocks", programs, len(all))
	}
	slices.Sort(args[2:]) // for the build cache
	if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		t.Errorf("not every block builds (the files end in their lines): %v\n%s", err, out)
	}
}

// known are the packages that a block may use without an import.
var known = []string{
	"context", "errors", "fmt", "net/http", "log", "os", "log/slog", "strings", "testing", "time", "crypto/tls",
	"github.com/quorumlock/redlock/groups", "github.com/quorumlock/redlock/multilock", "github.com/quorumlock/redlock/redlock",
	"github.com/quorumlock/redlock/redlocktest", "github.com/redis/go-redis/v9",
}

// surround gives a block its imports. Statements become the body of a function
// that has what they may refer to.
func surround(text string) string {
	if !regexp.MustCompile(`(?m)^(func|type) `).MatchString(text) {
		text = "func _(ctx context.Context, locker *redlock.Locker, client redis.UniversalClient, clients []redis.UniversalClient,\n" +
			"\turls []string,\n" +
			"\tship func(context.Context, uint64) error, work func(context.Context) error) error {\n{\n" + text + "\n}\nreturn nil\n}\n"
	}
	for _, path := range known {
		name := filepath.Base(strings.Replace(path, "go-redis/v9", "redis", 1))
		if regexp.MustCompile(`\b` + name + `\.[A-Z]`).MatchString(text) {
			text = fmt.Sprintf("import %q\n%s", path, text)
		}
	}
	return text
}
