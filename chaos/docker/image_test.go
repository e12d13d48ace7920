package docker

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/redlocktest"
)

// decoy makes an empty image, and returns its tag.
func decoy(t *testing.T) string {
	tag := fmt.Sprint("redlock-decoy:", os.Getpid())
	id, err := long(t.Context(), bytes.NewReader(make([]byte, 1024)), "import", "--change", `ENTRYPOINT ["none"]`, "-", tag)
	must(t, err)
	t.Cleanup(func() { _ = do(context.Background(), "rmi", tag, id) })
	return tag
}

// An image that was made of other files is made anew, and one that is up to date is left alone.
func TestImage(t *testing.T) {
	RequireDocker(t)
	redlocktest.RequireServer(t)
	tag := decoy(t)
	var ids [3]string
	for i := range ids {
		id, err := docker(t.Context(), "inspect", "--format", "{{.Id}}", tag)
		must(t, err, build(t.Context(), tag))
		ids[i] = id
	}
	first, _ := hostImage()
	if again, err := readImage(); err != nil || again.content != first.content || ids[1] == ids[0] || ids[2] != ids[1] {
		t.Errorf("read twice: %s and %s, %v; images %q", first.content, again.content, err, ids)
	}
	t.Setenv("REDLOCK_IMAGE", ids[1])
	if image, err := EnsureImage(t.Context()); err != nil || image != ids[1] {
		t.Errorf("an image that is there: %s, %v", image, err)
	}
	t.Setenv("REDLOCK_IMAGE", "No Image") // the command refuses the name, and asks no registry
	if image, err := EnsureImage(t.Context()); err == nil || !strings.Contains(err.Error(), "was not pulled") {
		t.Errorf("an image that cannot be had: %s, %v", image, err)
	}
}

func TestMissingLibrary(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "ldd"), []byte("#!/bin/sh\necho 'libx.so.1 => not found'\n"), 0o755))
	t.Setenv("PATH", dir)
	if libs, err := libraries("server"); err == nil {
		t.Errorf("it is passed over: %q", libs)
	}
}

// ending is a test that tells how it was ended first.
type ending struct {
	testing.TB
	said string
}

func (e *ending) Fatal(why ...any) { e.said += fmt.Sprint("fail ", why) }
func (e *ending) Skip(why ...any)  { e.said += fmt.Sprint("skip ", why) }

func TestRequireDocker(t *testing.T) {
	t.Setenv("PATH", "")
	for require, want := range map[string]string{"": "skip", "redis,docker": "fail"} {
		t.Setenv("REDLOCK_TEST_REQUIRE", require)
		e := &ending{TB: t}
		if RequireDocker(e); !strings.HasPrefix(e.said, want) || !strings.Contains(e.said, "no answer from the daemon") {
			t.Errorf("REDLOCK_TEST_REQUIRE=%q: %s", require, e.said)
		}
	}
}
