package docs_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/slowtest"
)

// foreign are commands of others that a reader is told to run.
var foreign = []string{"export", "go", "redis-server", "redis-cli", "docker", "kubectl", "openssl"}

// Every shell block parses, its commands exist, and our own know the flags that
// they are given. Nothing is run but --help.
func TestDocsShell(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip(err)
	}
	command := filepath.Join(t.TempDir(), "redlock")
	// go run keeps what it has linked, and go build does not: it is copied from there.
	if out, err := exec.Command("go", "run", "-exec", "cp", "./cmd/redlock", command).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	asked := map[string]string{}
	help := func(sub string) string {
		if _, known := asked[sub]; !known {
			if out, err := exec.Command(command, strings.Fields(sub+" --help")...).CombinedOutput(); err == nil {
				asked[sub] = string(out)
			}
		}
		return asked[sub]
	}
	for _, b := range blocks(t, "sh") {
		if out, err := exec.Command("bash", "-n", "-c", b.text).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", b.at, err, out)
		}
		for _, words := range commands(b.text) {
			if err := exists(words, help); err != nil {
				t.Errorf("%s: %s: %v", b.at, strings.Join(words, " "), err)
			}
		}
	}
}

var (
	separator = regexp.MustCompile(`&&|\|\||[;|\n]`)
	comment   = regexp.MustCompile(`(?m)(^|\s)#.*$`)
	keyword   = regexp.MustCompile(`^(for .*|do|then|else|if|while|\w+=\S*)(\s+|$)`)
)

// commands are the simple commands of a block, in words. It knows as much of
// the shell as these pages use.
func commands(text string) (list [][]string) {
	text = strings.ReplaceAll(comment.ReplaceAllString(text, ""), "\\\n", " ")
	for _, c := range separator.Split(text, -1) {
		c = strings.TrimSpace(c)
		for keyword.MatchString(c) {
			c = keyword.ReplaceAllString(c, "")
		}
		if words := strings.Fields(c); len(words) > 0 && words[0] != "done" && words[0] != "fi" {
			list = append(list, words)
		}
	}
	return list
}

// exists says what is wrong with a command. help is that of a subcommand of ours, "" if there is none.
func exists(words []string, help func(sub string) string) error {
	switch {
	case words[0] == "redlock":
		return knows(words[1:], help)
	case words[0] == "make":
		text, err := os.ReadFile("Makefile")
		if err == nil && !strings.Contains(string(text), "\n"+words[1]+":") {
			err = fmt.Errorf("no such target")
		}
		return err
	case strings.Contains(words[0], "/"):
		_, err := os.Stat(words[0])
		return err
	case !slices.Contains(foreign, words[0]):
		return fmt.Errorf("no command of ours, nor one of %v", foreign)
	case words[0] != "go":
		return nil
	}
	dir, args := ".", words[1:]
	if args[0] == "-C" {
		dir, args = args[1], args[2:]
	}
	if args[0] == "run" && strings.HasPrefix(args[1], "github.com/quorumlock/redlock/cmd/redlock@") {
		return knows(args[2:], help)
	}
	i := slices.IndexFunc(args, func(a string) bool { return strings.HasPrefix(a, ".") })
	if i < 0 {
		return nil
	}
	if _, err := os.Stat(filepath.Join(dir, strings.TrimSuffix(args[i], "..."))); err != nil {
		return err
	}
	if args[0] == "run" && args[i] == "./cmd/redlock" {
		return knows(args[i+1:], help)
	}
	return nil
}

// knows asks the command for its help: with the subcommand given, or it has
// none, and it should name each flag.
func knows(args []string, help func(sub string) string) error {
	var sub []string
	for _, a := range args {
		if !regexp.MustCompile(`^[a-z][a-z-]*$`).MatchString(a) || len(sub) == 2 {
			break
		}
		sub = append(sub, a)
	}
	// "chaos --controls" means "chaos run --controls", the default.
	if len(sub) == 1 && sub[0] == "chaos" {
		sub = append(sub, "run")
	}
	if len(sub) == 2 && help(strings.Join(sub, " ")) == "" { // the last word is an argument
		sub = sub[:1]
	}
	text := help(strings.Join(sub, " "))
	if len(sub) == 0 || text == "" {
		return fmt.Errorf("no such command: %v", sub)
	}
	for _, a := range args {
		flag, _, _ := strings.Cut(a, "=")
		if a == "--" {
			break
		}
		if strings.HasPrefix(flag, "--") && !regexp.MustCompile(regexp.QuoteMeta(flag)+`\b`).MatchString(text) {
			return fmt.Errorf("%v --help does not name %s", sub, flag)
		}
	}
	return nil
}

// The check finds a command, a flag and a folder that do not exist.
func TestDocsShellChecks(t *testing.T) {
	got := commands("for p in 1 2; do redis-server --port $p; done\nA=b go run ./x --y # z\ngo test \\\n  ./... | redis-cli -p 1\n")
	want := "[[redis-server --port $p] [go run ./x --y] [go test ./...] [redis-cli -p 1]]"
	if fmt.Sprint(got) != want {
		t.Errorf("%v, should be %s", got, want)
	}
	help := map[string]string{"demo": "--nodes", "chaos run": "--tier"}
	for text, fine := range map[string]bool{
		"redlock demo --nodes x": true, "redlock demo --node x": false, "redlock chaos --tier sim": true, "redlock chaos --tear": false,
		"go run ./cmd/redlock demo --node x": false, "go -C nowhere run ./x": false, "go test ./chaos/...": true,
		"make nothing": false, "make test": true, "rm -rf x": false, ".ci/run": true, ".ci/ran": false,
	} {
		if err := exists(strings.Fields(text), func(sub string) string { return help[sub] }); (err == nil) != fine {
			t.Errorf("%s: %v", text, err)
		}
	}
}
