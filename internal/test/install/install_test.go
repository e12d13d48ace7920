// Package install_test installs the library, the command and the add-on modules the way users do, and checks that they
// build. It contains only this test.
package install_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
)

const (
	module = "github.com/quorumlock/redlock"
	root   = "../../.."
)

// addOnModules are the directories of the modules that are published in addition to the library.
var addOnModules = []string{"otel", "prometheus", "rueidis", "valkey", "gocron"}

// Each module can be installed on its own from the main branch, and all modules together from a release tag. The test
// commits the working tree to a local clone, and makes git use that clone instead of GitHub.
//
// Users of an add-on module get the library version in its require directive, because its replace directive applies
// only in this repository. If an add-on does not build from main, that version does not exist or lacks an API that the
// add-on now uses. Merge and pin that API first, as docs/internals/releasing.md describes.
//
// The builds take minutes with a cold cache, so the test runs only with REDLOCK_TEST_LONG=1, which CI sets for this
// package.
func TestInstall(t *testing.T) {
	if os.Getenv("REDLOCK_TEST_LONG") == "" {
		t.Skip("this test builds every module: set REDLOCK_TEST_LONG=1")
	}
	repo := mustCloneWorkingTree(t)
	user := newUserEnvironment(t, repo)
	all := append([]string{"redlock"}, addOnModules...) // Most users install the library by its package path.
	t.Run("main", func(t *testing.T) {
		for _, pkg := range all {
			t.Run(pkg, func(t *testing.T) {
				t.Parallel()
				dir := user.mustGoGet(t, "main", pkg)
				user.mustRun(t, dir, "go", "list", "-deps")
				user.mustRun(t, dir, "go", "build", module+"/"+pkg) // Skip linking, which takes most of the time.
			})
		}
	})
	// The version is later than any real tag. It has a hyphen, which .ci/pin must not mistake for a pseudo-version.
	const version = "v1.999.0-rc.1"
	tagRelease(t, repo, version)
	t.Run(version, func(t *testing.T) {
		user.mustRun(t, user.mustGoGet(t, version, all...), "go", "build", "-o", "program", ".")
	})
	t.Run("command", func(t *testing.T) {
		bin := t.TempDir()
		user.with("GOBIN="+bin).mustRun(t, t.TempDir(), "go", "install", module+"/cmd/redlock@"+version)
		if out := user.mustRun(t, bin, "./redlock", "--version"); !strings.HasPrefix(out, "redlock "+version+" ") {
			t.Errorf("redlock --version printed %q, want version %s", out, version)
		}
	})
}

// git is an environment in which the same files always produce the same commit, so that the build cache works across
// runs. It disables signing and hooks.
var git = environment{
	"GIT_CONFIG_COUNT=3", "GIT_CONFIG_KEY_0=safe.directory", "GIT_CONFIG_VALUE_0=*",
	"GIT_CONFIG_KEY_1=commit.gpgsign", "GIT_CONFIG_VALUE_1=false", "GIT_CONFIG_KEY_2=core.hooksPath", "GIT_CONFIG_VALUE_2=" + os.DevNull,
	"GIT_AUTHOR_NAME=test", "GIT_AUTHOR_EMAIL=test@example.org", "GIT_AUTHOR_DATE=2090-01-01T00:00:00Z",
	"GIT_COMMITTER_NAME=test", "GIT_COMMITTER_EMAIL=test@example.org", "GIT_COMMITTER_DATE=2090-01-01T00:00:00Z",
}

// mustCloneWorkingTree creates a repository whose main branch has the history of HEAD, plus a commit of the working
// tree. It has the tags in that history, which the add-on modules may require, and nothing from other branches.
func mustCloneWorkingTree(t *testing.T) (dir string) {
	here, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	if out, err := git.command(here, "git", "rev-parse", "--is-shallow-repository").Output(); err != nil || strings.TrimSpace(string(out)) != "false" {
		const reason = "this test needs a full clone: git fetch --unshallow --tags"
		if strings.Contains(os.Getenv("REDLOCK_TEST_REQUIRE"), "history") {
			t.Fatal(reason)
		}
		t.Skip(reason)
	}
	dir = t.TempDir()
	git.mustRun(t, dir, "git", "init", "--quiet", "--initial-branch=main")
	// Git fetches tags only if the refspec has a destination.
	git.mustRun(t, dir, "git", "fetch", "--quiet", here, "HEAD:refs/remotes/origin/main")
	git.mustRun(t, dir, "git", "reset", "--quiet", "origin/main")
	git.mustRun(t, dir, "git", "--work-tree="+here, "add", "--all")
	git.mustRun(t, dir, "git", "commit", "--quiet", "--allow-empty", "--message=test")
	git.mustRun(t, dir, "git", "reset", "--quiet", "--hard")
	return dir
}

// tagRelease follows docs/internals/releasing.md: it tags the library, pins the add-on modules to that tag, and tags
// them.
func tagRelease(t *testing.T, repo, version string) {
	t.Helper()
	git.mustRun(t, repo, "git", "tag", "--no-sign", version)
	git.mustRun(t, repo, "bash", ".ci/pin")
	for _, pkg := range addOnModules {
		git.mustRun(t, repo, "git", "tag", "--no-sign", pkg+"/"+version)
	}
}

// environment holds variables that a command gets in addition to the environment of the test.
type environment []string

func (e environment) with(more ...string) environment { return append(e[:len(e):len(e)], more...) }

func (e environment) command(dir, name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), e...)
	return cmd
}

func (e environment) mustRun(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	out, err := e.command(dir, name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// newUserEnvironment returns the environment of a user with an empty module cache. This project's modules come from
// repo. Dependencies come from the developer's module cache, or else from the configured proxy.
func newUserEnvironment(t *testing.T, repo string) environment {
	t.Helper()
	cache, proxy, _ := strings.Cut(strings.TrimSpace(environment(nil).mustRun(t, ".", "go", "env", "GOMODCACHE", "GOPROXY")), "\n")
	return environment{
		"GOMODCACHE=" + t.TempDir(),
		"GOPROXY=file://" + filepath.ToSlash(cache) + "/cache/download," + proxy,
		"GOPRIVATE=github.com/quorumlock", "GOSUMDB=off", "GOWORK=off",
		// -trimpath lets the next run use the build cache although its directories differ. The current flags are kept,
		// because the dependencies were cached with them.
		"GOFLAGS=" + os.Getenv("GOFLAGS") + " -modcacherw -trimpath -ldflags=-w",
		"GIT_ALLOW_PROTOCOL=file",
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url." + repo + ".insteadOf", "GIT_CONFIG_VALUE_0=https://" + module,
	}
}

// mustGoGet creates a module that imports the given packages of this project, and runs go get for them at version. It
// returns the module's directory.
func (e environment) mustGoGet(t *testing.T, version string, packages ...string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	get := []string{"get"}
	imports := ""
	for _, pkg := range packages {
		get = append(get, module+"/"+pkg+"@"+version)
		imports += fmt.Sprintf("import _ %q\n", module+"/"+pkg)
		if pkg == "redlock" { // Getting one package must make the module's other packages available too.
			imports += fmt.Sprintf("import _ %q\n", module+"/leader")
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "main.go"), []byte("package main\n"+imports+"func main() {}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	e.mustRun(t, dir, "go", "mod", "init", "example.org/try")
	e.mustRun(t, dir, "go", get...)
	return dir
}
