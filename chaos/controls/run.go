package controls

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/internal/child"
	"github.com/quorumlock/redlock/chaos/report"
)

const (
	// Env is the environment variable that selects the active control in the patched library and in package probe.
	Env = "REDLOCK_CONTROL"
	// Mark is the prefix of the result in the output of package probe. It is followed by a JSON-encoded report.Control.
	Mark = "control: "
)

// defaultTimeLimit limits each run of the probe, excluding its build. It is meant to catch only hangs, so it leaves
// plenty of time for a busy machine.
const defaultTimeLimit = 2 * time.Minute

// timeoutPanic begins the message that a test binary prints, before the stacks of all goroutines, when it times out.
const timeoutPanic = "panic: test timed out"

// ErrNotHere is returned when the controls cannot run because this module's source code or the go command is
// unavailable.
var ErrNotHere = errors.New("controls: not run")

// Run tests every control with both its directed schedule and a random search. module is the directory that contains
// the library's source code. An undetected control does not cause an error. Instead, the Evidence field of its result
// explains the failure.
func Run(ctx context.Context, module string) ([]report.Control, error) {
	dir, err := os.MkdirTemp("", "redlock-controls-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	p := probe{module: module, dir: dir}
	if err := p.build(ctx); err != nil {
		return nil, err
	}
	results := make([]report.Control, len(All()))
	running := make(chan struct{}, runtime.NumCPU())
	var wg sync.WaitGroup
	for i, c := range All() {
		wg.Go(func() {
			running <- struct{}{}
			results[i] = p.testControl(ctx, c, true)
			<-running
		})
	}
	wg.Wait()
	return results, ctx.Err()
}

// probe builds and runs the test binary of package probe, against the library with all controls compiled in.
// The library's source is in the directory module, and the build products go to dir.
type probe struct {
	module, dir string
	// customControls, if set, are compiled in instead of those of All. The build is then optimized, because the
	// random search for each of them can take minutes.
	customControls []Control
	// customTimeLimit, if set, replaces defaultTimeLimit.
	customTimeLimit time.Duration
}

func (p probe) binary() string { return filepath.Join(p.dir, "probe.test") }

func (p probe) timeLimit() time.Duration { return cmp.Or(p.customTimeLimit, defaultTimeLimit) }

// command returns a command that is killed together with its child processes when ctx is cancelled. Killed processes
// cannot remove their temporary files, so TMPDIR points to p.dir, which the caller removes.
func (p probe) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(os.Environ(), "TMPDIR="+p.dir)
	child.SetProcessGroup(cmd)
	return cmd
}

// build compiles the test binary. It returns ErrNotHere if the source or the go tool is missing.
func (p probe) build(ctx context.Context) error {
	module, err := filepath.Abs(p.module) // The paths in an overlay must be absolute.
	if _, statErr := os.Stat(filepath.Join(module, "chaos", "controls", "probe")); err != nil || statErr != nil {
		return fmt.Errorf("%w: the redlock source code was not found in %s", ErrNotHere, p.module)
	}
	if _, err := exec.LookPath("go"); err != nil {
		return fmt.Errorf("%w: %w", ErrNotHere, err)
	}
	controls := All()
	// Optimizations are off, because the build takes longer than the schedules do.
	compilerFlags := "-gcflags=github.com/quorumlock/redlock/...=-N -l"
	if p.customControls != nil {
		controls = p.customControls
		compilerFlags = "-gcflags="
	}
	file, err := overlay(module, p.dir, controls)
	if err != nil {
		return err
	}
	cmd := p.command(ctx, "go", "test", "-C", module, "-c", "-overlay", file, "-o", p.binary(),
		"-vet=off", "-ldflags=-s -w", compilerFlags, "./chaos/controls/probe")
	out, err := cmd.CombinedOutput()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		return fmt.Errorf("cannot build the negative controls: %w\n%s", err, out)
	}
	return nil
}

// testControl runs the schedule of a control with that control active. If search is true, it also tries random plans.
// A control that exceeds the time limit is not caught, whatever it has found until then.
func (p probe) testControl(ctx context.Context, c Control, search bool) report.Control {
	r := report.Control{Name: c.Name, Changed: c.Change(), Directed: &report.Detection{Seeds: 1}}
	if _, err := c.editedFiles(p.module); err != nil {
		r.Evidence = err.Error()
		return r
	}
	out, err := p.run(ctx, c.Name, "TestControl", fmt.Sprintf("-test.short=%t", !search))
	if err != nil && strings.Contains(out, timeoutPanic) {
		stacks := withoutIdleStacks(out)
		r.Evidence = fmt.Sprintf("control %q did not finish within %v; the stacks show where it hung:\n%s", c.Name, p.timeLimit(), stacks)
		return r
	}
	if err == nil {
		_, resultJSON, _ := strings.Cut(out, Mark)
		err = json.NewDecoder(strings.NewReader(resultJSON)).Decode(&r)
	}
	if err != nil {
		r.Evidence = fmt.Sprintf("probe: %v\n%.4000s", err, out)
	}
	return r
}

// withoutIdleStacks removes the goroutines that only wait in a synctest bubble and run no code of the chaos suite.
// The nodes and their connections have hundreds of them, which would bury the goroutine that hung.
func withoutIdleStacks(dump string) string {
	stacks := strings.Split(dump, "\n\n")
	stacks = slices.DeleteFunc(stacks, func(stack string) bool {
		return strings.Contains(stack, "(durable)") && !strings.Contains(stack, "/redlock/chaos/")
	})
	return strings.Join(stacks, "\n\n")
}

// run runs the matching tests of package probe with the named control active, or with none if control is
// empty. On Unix, the processes that a failed probe has started are killed.
func (p probe) run(ctx context.Context, control, tests string, flags ...string) (out string, err error) {
	// The probe enforces the limit itself, so that it prints its stacks, and so that it ends even if this process dies.
	// The context only ends a probe that hangs before it has started its timer.
	ctx, cancel := context.WithTimeout(ctx, p.timeLimit()+time.Minute)
	defer cancel()
	args := []string{"-test.run=^" + tests + "$", "-test.timeout=" + p.timeLimit().String()}
	cmd := p.command(ctx, p.binary(), append(args, flags...)...)
	cmd.Dir = p.dir
	cmd.Env = append(cmd.Env, Env+"="+control, "GOGC=400")
	cmd.WaitDelay = 5 * time.Second // A process that outlives the probe may keep its output open.
	text, err := cmd.CombinedOutput()
	if err != nil && cmd.Process != nil {
		// A probe that panics cannot stop its servers. Linux kills them when the probe exits. On other Unix systems
		// they are in the probe's process group, which Cancel kills. Cancel fails if the group is already empty.
		_ = cmd.Cancel()
	}
	return string(text), err
}
