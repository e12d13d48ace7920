// Package install_test installs this module, its command and the modules beside it
// as users do, and builds a program with each. It has no code of its own, only this
// test.
package install_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const (
	module = "github.com/quorumlock/redlock"
	root   = "../../.."
)

// beside are the modules that users get beside the main one.
var beside = []string{"otel", "prometheus", "rueidis", "valkey", "gocron"}

// Each module can be had from main by itself, and all of them by version. The
// repository is a clone of this one, with a commit of the files as they are; git and
// the go command find it by the address of the one on GitHub.
//
// A module beside the main one names the version of it that users get, since the
// replace in its go.mod is for this tree only. If it does not build from main, that
// version does not exist, or lacks what the module uses by now: see
// CONTRIBUTING.md.
//
// To build them takes minutes where nothing is in the cache. So the test runs only with
// REDLOCK_TEST_LONG=1. The gate sets that for this package.
func TestInstall(t *testing.T) {
	if os.Getenv("REDLOCK_TEST_LONG") == "" {
		t.Skip("this test builds every module: set REDLOCK_TEST_LONG=1")
	}
	repo := clone(t)
	user := newUser(t, repo)
	all := append([]string{"redlock"}, beside...) // of the main one a package, as most people get it
	t.Run("main", func(t *testing.T) {
		for _, folder := range all {
			t.Run(folder, func(t *testing.T) {
				t.Parallel()
				dir := user.gets(t, "main", folder)
				user.run(t, dir, "go", "list", "-deps")
				user.run(t, dir, "go", "build", module+"/"+folder) // not linked: that takes most of the time
			})
		}
	})
	const version = "v0.1.0-rc.1" // with a hyphen, which .ci/pin must not take for that of a pseudo-version
	release(t, repo, version)
	t.Run(version, func(t *testing.T) {
		user.run(t, user.gets(t, version, all...), "go", "build", "-o", "program", ".")
	})
	t.Run("command", func(t *testing.T) {
		bin := t.TempDir()
		user.with("GOBIN="+bin).run(t, t.TempDir(), "go", "install", module+"/cmd/redlock@"+version)
		user.run(t, bin, "./redlock", "--help")
	})
}

// git always makes the same commit of the same files, so that what was built of them is found
// in the build cache. It signs nothing and runs no hooks.
var git = environment{
	"GIT_CONFIG_COUNT=3", "GIT_CONFIG_KEY_0=safe.directory", "GIT_CONFIG_VALUE_0=*",
	"GIT_CONFIG_KEY_1=commit.gpgsign", "GIT_CONFIG_VALUE_1=false", "GIT_CONFIG_KEY_2=core.hooksPath", "GIT_CONFIG_VALUE_2=" + os.DevNull,
	"GIT_AUTHOR_NAME=test", "GIT_AUTHOR_EMAIL=test@example.org", "GIT_AUTHOR_DATE=2090-01-01T00:00:00Z",
	"GIT_COMMITTER_NAME=test", "GIT_COMMITTER_EMAIL=test@example.org", "GIT_COMMITTER_DATE=2090-01-01T00:00:00Z",
}

// clone makes a repository whose branch main has the files of this one, and its
// history: nothing that other branches have.
func clone(t *testing.T) (dir string) {
	here, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	if out, err := git.command(here, "git", "rev-parse", "--is-shallow-repository").Output(); err != nil || strings.TrimSpace(string(out)) != "false" {
		t.Skip("this is no full clone: git fetch --unshallow")
	}
	dir = t.TempDir()
	git.run(t, dir, "git", "init", "--quiet", "--initial-branch=main")
	git.run(t, dir, "git", "fetch", "--quiet", here, "HEAD")
	git.run(t, dir, "git", "reset", "--quiet", "FETCH_HEAD")
	git.run(t, dir, "git", "--work-tree="+here, "add", "--all")
	git.run(t, dir, "git", "commit", "--quiet", "--allow-empty", "--message=test")
	git.run(t, dir, "git", "reset", "--quiet", "--hard")
	return dir
}

// release does with the tags what CONTRIBUTING.md says.
func release(t *testing.T, repo, version string) {
	t.Helper()
	git.run(t, repo, "git", "tag", version)
	git.run(t, repo, "bash", ".ci/pin")
	for _, folder := range beside {
		git.run(t, repo, "git", "tag", folder+"/"+version)
	}
}

// environment is what a command sees beside the environment of the test.
type environment []string

func (e environment) with(more ...string) environment { return append(e[:len(e):len(e)], more...) }

func (e environment) command(dir, name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), e...)
	return cmd
}

func (e environment) run(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	out, err := e.command(dir, name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// newUser is somebody who has none of our modules. The others come from the module
// cache, where the builds of this repository put them, and from the usual proxy if
// one is missing there.
func newUser(t *testing.T, repo string) environment {
	t.Helper()
	cache, proxy, _ := strings.Cut(strings.TrimSpace(environment(nil).run(t, ".", "go", "env", "GOMODCACHE", "GOPROXY")), "\n")
	return environment{
		"GOMODCACHE=" + t.TempDir(),
		"GOPROXY=file://" + filepath.ToSlash(cache) + "/cache/download," + proxy,
		"GOPRIVATE=github.com/quorumlock", "GOSUMDB=off", "GOWORK=off",
		// Without paths, so that the build cache serves the next run, whose folders are others.
		// With other flags than those of this run, the build cache would have none of the dependencies.
		"GOFLAGS=" + os.Getenv("GOFLAGS") + " -modcacherw -trimpath -ldflags=-w",
		"GIT_ALLOW_PROTOCOL=file",
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url." + repo + ".insteadOf", "GIT_CONFIG_VALUE_0=https://" + module,
	}
}

// gets makes a program that imports packages of ours, and gets them at a version.
func (e environment) gets(t *testing.T, version string, folders ...string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	get, imports := []string{"get"}, ""
	for _, folder := range folders {
		get = append(get, module+"/"+folder+"@"+version)
		imports += fmt.Sprintf("import _ %q\n", module+"/"+folder)
		if folder == "redlock" { // the other packages of the module come with it
			imports += fmt.Sprintf("import _ %q\n", module+"/leader")
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "main.go"), []byte("package main\n"+imports+"func main() {}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	e.run(t, dir, "go", "mod", "init", "example.org/try")
	e.run(t, dir, "go", get...)
	return dir
}
