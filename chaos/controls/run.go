package controls

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"

	"github.com/quorumlock/redlock/chaos/internal/child"
	"github.com/quorumlock/redlock/chaos/report"
)

const (
	// Env tells the library and the probe which control is on.
	Env = "REDLOCK_CONTROL"
	// Mark is before the line with which the probe reports: a report.Control, as JSON.
	Mark = "control: "
)

// ErrNotHere says that controls cannot be run: the source of this module or the
// go tool is not there.
var ErrNotHere = errors.New("controls: not run")

// Run breaks the library whose source is in the directory module, in every way there is, and
// searches seeds for each. A control that was not caught is no error: its Evidence says why.
func Run(ctx context.Context, module string) ([]report.Control, error) {
	dir, err := os.MkdirTemp("", "redlock-controls-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	p := probe{module, dir}
	if err := p.build(ctx); err != nil {
		return nil, err
	}
	results := make([]report.Control, len(All()))
	free := make(chan struct{}, runtime.NumCPU())
	var all sync.WaitGroup
	for i, c := range All() {
		all.Go(func() {
			free <- struct{}{}
			results[i] = p.play(ctx, c, true)
			<-free
		})
	}
	all.Wait()
	return results, ctx.Err()
}

// probe is package probe as a test binary in dir, on the library with all controls in it.
type probe struct{ module, dir string }

func (p probe) binary() string { return filepath.Join(p.dir, "probe.test") }

// command is killed with its children when ctx ends. They cannot remove their temporary
// files then, so these are in dir.
func (p probe) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(os.Environ(), "TMPDIR="+p.dir)
	child.OwnGroup(cmd)
	return cmd
}

func (p probe) build(ctx context.Context) error {
	module, err := filepath.Abs(p.module) // the overlay's files have to be
	if _, missing := os.Stat(filepath.Join(module, "chaos", "controls", "probe")); err != nil || missing != nil {
		return fmt.Errorf("%w: the source is not in %s", ErrNotHere, p.module)
	}
	if _, err := exec.LookPath("go"); err != nil {
		return fmt.Errorf("%w: %w", ErrNotHere, err)
	}
	file, err := overlay(module, p.dir, All())
	if err != nil {
		return err
	}
	cmd := p.command(ctx, "go", "test", "-C", module, "-c", "-overlay", file, "-o", p.binary(),
		"-vet=off", "-ldflags=-s -w", "-gcflags=github.com/quorumlock/redlock/...=-N -l", // to build takes longer than to run
		"./chaos/controls/probe")
	out, err := cmd.CombinedOutput()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		return fmt.Errorf("build of the controls: %w\n%s", err, out)
	}
	return nil
}

// play has the control on for its schedule, and for a search if that is wanted.
func (p probe) play(ctx context.Context, c Control, search bool) report.Control {
	r := report.Control{Name: c.Name, Changed: c.Change(), Directed: &report.Detection{Seeds: 1}}
	if _, err := c.changed(p.module); err != nil {
		r.Evidence = err.Error()
		return r
	}
	out, err := p.run(ctx, c.Name, "TestControl", fmt.Sprintf("-test.short=%t", !search))
	if _, line, _ := strings.Cut(out, Mark); err == nil {
		err = json.NewDecoder(strings.NewReader(line)).Decode(&r)
	}
	if err != nil {
		r.Evidence = fmt.Sprintf("probe: %v\n%.4000s", err, out)
	}
	return r
}

// run has tests of package probe run with a control on, or with none.
func (p probe) run(ctx context.Context, control, tests, flag string) (out string, err error) {
	cmd := p.command(ctx, p.binary(), flag, "-test.run=^"+tests+"$", "-test.timeout=2m")
	cmd.Dir = p.dir
	cmd.Env = append(cmd.Env, Env+"="+control, "GOGC=400")
	text, err := cmd.CombinedOutput()
	return string(text), err
}
