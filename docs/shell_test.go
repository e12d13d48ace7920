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

// externalCommands are the third-party commands that the documentation may use.
var externalCommands = []string{"export", "git", "go", "redis-server", "redis-cli", "docker", "kubectl", "openssl"}

// Every shell code block parses, and uses only existing commands and redlock flags. The test runs nothing from the
// blocks except redlock with --help.
func TestDocsShell(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip(err)
	}
	command := filepath.Join(t.TempDir(), "redlock")
	// Unlike go build, go run caches the linked executable, so copy it from that cache.
	if out, err := exec.Command("go", "run", "-exec", "cp", "./cmd/redlock", command).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	helpCache := map[string]string{}
	help := func(sub string) string {
		if _, known := helpCache[sub]; !known {
			if out, err := exec.Command(command, strings.Fields(sub+" --help")...).CombinedOutput(); err == nil {
				helpCache[sub] = string(out)
			}
		}
		return helpCache[sub]
	}
	for _, b := range mustFindCodeBlocks(t, "sh") {
		if out, err := exec.Command("bash", "-n", "-c", b.text).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", b.position, err, out)
		}
		for _, words := range splitShellCommands(b.text) {
			if err := checkCommand(words, help); err != nil {
				t.Errorf("%s: %s: %v", b.position, strings.Join(words, " "), err)
			}
		}
	}
}

var (
	separator = regexp.MustCompile(`&&|\|\||[;|\n]`)
	comment   = regexp.MustCompile(`(?m)(^|\s)#.*$`)
	keyword   = regexp.MustCompile(`^(for .*|do|then|else|if|while|\w+=\S*)(\s+|$)`)
)

// splitShellCommands returns the words of each simple command in a shell script. It supports only the syntax that the
// documentation uses.
func splitShellCommands(text string) (list [][]string) {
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

// checkCommand returns an error if a command line uses an unknown program, make target, path or redlock flag. help
// returns the help text of a redlock subcommand, or "" if the subcommand does not exist.
func checkCommand(words []string, help func(sub string) string) error {
	switch {
	case words[0] == "redlock":
		return checkRedlockArgs(words[1:], help)
	case words[0] == "make":
		text, err := os.ReadFile("Makefile")
		if err == nil && !strings.Contains(string(text), "\n"+words[1]+":") {
			err = fmt.Errorf("no such target")
		}
		return err
	case strings.Contains(words[0], "/"):
		_, err := os.Stat(words[0])
		return err
	case !slices.Contains(externalCommands, words[0]):
		return fmt.Errorf("unknown command: not part of this repository, and not one of %v", externalCommands)
	case words[0] != "go":
		return nil
	}
	dir, args := ".", words[1:]
	if args[0] == "-C" {
		dir, args = args[1], args[2:]
	}
	if args[0] == "run" && strings.HasPrefix(args[1], "github.com/quorumlock/redlock/cmd/redlock@") {
		return checkRedlockArgs(args[2:], help)
	}
	i := slices.IndexFunc(args, func(a string) bool { return strings.HasPrefix(a, ".") })
	if i < 0 {
		return nil
	}
	if _, err := os.Stat(filepath.Join(dir, strings.TrimSuffix(args[i], "..."))); err != nil {
		return err
	}
	if args[0] == "run" && args[i] == "./cmd/redlock" {
		return checkRedlockArgs(args[i+1:], help)
	}
	return nil
}

// checkRedlockArgs returns an error unless args begin with an existing subcommand whose help mentions each of their
// long flags.
func checkRedlockArgs(args []string, help func(sub string) string) error {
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
	if len(sub) == 2 && help(strings.Join(sub, " ")) == "" { // The second word is an argument.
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
			return fmt.Errorf("%v --help does not mention %s", sub, flag)
		}
	}
	return nil
}

// The shell helpers split a script into commands, and reject commands, flags and directories that do not exist.
func TestShellHelpers(t *testing.T) {
	got := splitShellCommands("for p in 1 2; do redis-server --port $p; done\nA=b go run ./x --y # z\ngo test \\\n  ./... | redis-cli -p 1\n")
	want := "[[redis-server --port $p] [go run ./x --y] [go test ./...] [redis-cli -p 1]]"
	if fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
	help := map[string]string{"demo": "--nodes", "chaos run": "--tier"}
	for text, wantValid := range map[string]bool{
		"redlock demo --nodes x": true, "redlock demo --node x": false, "redlock chaos --tier sim": true, "redlock chaos --tear": false,
		"go run ./cmd/redlock demo --node x": false, "go -C nowhere run ./x": false, "go test ./chaos/...": true,
		"make nothing": false, "make test": true, "rm -rf x": false, ".ci/run": true, ".ci/ran": false,
	} {
		if err := checkCommand(strings.Fields(text), func(sub string) string { return help[sub] }); (err == nil) != wantValid {
			t.Errorf("%s: got error %v, want valid = %t", text, err, wantValid)
		}
	}
}
