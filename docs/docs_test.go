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

	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestMain(m *testing.M) {
	if err := os.Chdir(".."); err != nil { // The tests use paths relative to the module root.
		panic(err)
	}
	_ = flag.Set("test.parallel", "4") // Some tests mostly wait. The command line can still choose another number.
	m.Run()
}

// page is a parsed Markdown file.
type page struct {
	prose  []string // one element per line, empty for the lines of code blocks
	blocks []codeBlock
}

type codeBlock struct {
	lang, text string
	position   string // the file:line of the block's first line
}

func mustReadFile(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	return string(text)
}

// mustGlob fails the test if no file matches, because a check of zero files would always pass.
func mustGlob(t *testing.T, pattern string) []string {
	t.Helper()
	found, err := filepath.Glob(pattern)
	if len(found) == 0 {
		t.Fatalf("no %s (%v)", pattern, err)
	}
	return found
}

// mustParsePages returns the Markdown pages of the documentation, keyed by path.
func mustParsePages(t *testing.T) map[string]page {
	all := map[string]page{}
	var paths []string
	for _, directory := range []string{".", "docs", "docs/internals", "docs/internals/spec", "examples", "internal/redis/wire/lua"} {
		paths = append(paths, mustGlob(t, directory+"/*.md")...)
	}
	for _, path := range paths {
		p, err := parseMarkdown(path, mustReadFile(t, path))
		require.NoError(t, err)
		all[path] = p
	}
	return all
}

// mustFindCodeBlocks returns the code blocks in the given language from all pages. It fails the test if there are none.
func mustFindCodeBlocks(t *testing.T, lang string) (list []codeBlock) {
	for _, p := range mustParsePages(t) {
		list = append(list, slices.DeleteFunc(p.blocks, func(b codeBlock) bool { return b.lang != lang })...)
	}
	if len(list) == 0 {
		t.Fatalf("found no %s code block", lang)
	}
	return list
}

func parseMarkdown(path, text string) (page, error) {
	var p page
	var open *codeBlock
	for i, line := range strings.Split(text, "\n") {
		lang, fence := strings.CutPrefix(line, "```")
		switch {
		case fence && open == nil:
			open = &codeBlock{lang: lang, position: fmt.Sprint(path, ":", i+2)}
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
		return p, fmt.Errorf("%s: unterminated code block", open.position)
	}
	return p, nil
}

// Every Go code block in the documentation compiles. Fragments first get the imports and variables that they assume.
// All blocks become files of one package, so that a single build checks them.
func TestGoBlocksCompile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	args := []string{"build", "-gcflags=-N -l"} // The code never runs, so skip optimization.
	programs := 0
	all := mustFindCodeBlocks(t, "go")
	for _, b := range all {
		text, isProgram := strings.CutPrefix(b.text, "package main\n")
		switch {
		case !isProgram:
			text = wrapFragment(text)
		case !strings.Contains(text, "\nfunc main() {\n"):
			t.Errorf("%s: a program without main", b.position)
		default:
			programs++
		}
		file := filepath.Join(dir, strings.NewReplacer("/", "_", ".", "_", ":", "_").Replace(b.position)+".go")
		require.NoError(t, os.WriteFile(file, []byte("package part\n"+strings.Replace(text, "func main() {", "func _() {", 1)), 0o600))
		args = append(args, file)
	}
	if programs == 0 || programs == len(all) {
		t.Errorf("%d of %d blocks are programs, want both programs and fragments", programs, len(all))
	}
	slices.Sort(args[2:]) // A stable order lets the build cache work.
	if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		t.Errorf("a code block does not compile (file names give its page and line): %v\n%s", err, out)
	}
}

// implicitImports are the packages that a block may use without an import.
var implicitImports = []string{
	"context", "errors", "fmt", "net/http", "log", "os", "log/slog", "strings", "testing", "time", "crypto/tls",
	"github.com/quorumlock/redlock/groups", "github.com/quorumlock/redlock/multilock", "github.com/quorumlock/redlock/redlock",
	"github.com/quorumlock/redlock/leader", "github.com/quorumlock/redlock/redlocktest", "github.com/redis/go-redis/v9",
	"path/filepath", "strconv", "github.com/quorumlock/redlock/chaos", "github.com/quorumlock/redlock/chaos/report",
}

// wrapFragment adds the imports that a code fragment needs. It wraps bare statements in a function whose parameters are
// the variables that the documentation assumes.
func wrapFragment(text string) string {
	if !regexp.MustCompile(`(?m)^(func|type) `).MatchString(text) {
		text = "func _(ctx context.Context, locker *redlock.Locker, client redis.UniversalClient, clients []redis.UniversalClient,\n" +
			"\turls []string,\n" +
			"\tship func(context.Context, uint64) error, work func(context.Context) error) error {\n{\n" + text + "\n}\nreturn nil\n}\n"
	}
	for _, path := range implicitImports {
		name := filepath.Base(strings.Replace(path, "go-redis/v9", "redis", 1))
		if regexp.MustCompile(`\b` + name + `\.[A-Z]`).MatchString(text) {
			text = fmt.Sprintf("import %q\n%s", path, text)
		}
	}
	return text
}
