package chaos

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/padding"
)

// DirEnv is the environment variable that sets the directory in which tests save failed plans and their histories.
const DirEnv = "REDLOCK_CHAOS_DIR"

// Dir returns a directory for a test to use as Config.Dir. If [DirEnv] is set, Dir returns its value. Otherwise it
// creates a temporary directory, which is removed after the test unless the test fails.
func Dir(t testing.TB) string {
	if dir := padding.Trim(os.Getenv(DirEnv)); dir != "" {
		return dir
	}
	dir, err := os.MkdirTemp("", "redlock-chaos-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if !t.Failed() {
			_ = os.RemoveAll(dir)
		}
	})
	return dir
}

// saveFailure calls save for a failed plan, unless the limit Config.Keep is reached.
func (f *Found) saveFailure(p fault.Plan, extension string, write func(io.Writer) error) (plan, evidence, replay string) {
	if f.Config.Dir == "" || f.Kept >= cmp.Or(f.Config.Keep, defaultKeep) {
		return "", "", ""
	}
	f.Kept++
	return f.save(p, extension, write)
}

// save saves a plan, and a second file with the given extension that write fills. It returns both paths and the command
// that replays the plan. It saves nothing if Config.Dir is empty.
func (f *Found) save(p fault.Plan, extension string, write func(io.Writer) error) (plan, evidence, replay string) {
	if f.Config.Dir == "" {
		return "", "", ""
	}
	file, err := createPlanFile(f.Config.Dir, p)
	if err == nil {
		plan, evidence = file.Name(), strings.TrimSuffix(file.Name(), ".plan")+extension
		replay = f.replayCommand(plan)
		var text bytes.Buffer
		_, err = file.WriteString(p.String())
		err = errors.Join(err, file.Close(), write(&text), os.WriteFile(evidence, text.Bytes(), 0o666))
	}
	if err != nil {
		f.addError(fmt.Sprintf("seed %d: cannot save the plan and its %s: %v", p.Seed, extension[1:], err))
	}
	return plan, evidence, replay
}

// replayCommand returns the instructions for replaying a saved plan.
func (f *Found) replayCommand(path string) string {
	format := cmp.Or(f.replayFormat, "redlock chaos replay %s")
	if strings.HasPrefix(format, "redlock ") { // The instructions of Judge are Go code, with its own quoting.
		path = keyspace.ShellPath(path)
	}
	return fmt.Sprintf(format, path)
}

// createPlanFile creates tier-seed.plan, or tier-seed-2.plan and so on if that file exists. Earlier files are evidence
// and must not be overwritten. Names collide when a plan is replayed, or when several tests run the same seed with
// different settings.
func createPlanFile(dir string, p fault.Plan) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	base := filepath.Join(dir, fmt.Sprintf("%s-%d", p.Tier, p.Seed))
	name := base + ".plan"
	for n := 2; ; n++ {
		f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
		if !errors.Is(err, os.ErrExist) {
			return f, err
		}
		name = fmt.Sprintf("%s-%d.plan", base, n)
	}
}

// Replay reruns the fault plan saved at path.
//
// The sim tier reproduces the history to the nanosecond, unless the plan uses semaphore permits or detached locks.
// Fencing tokens may differ. The stack tier reproduces the verdict and the order of the faults. Other tiers run the
// same plan, but the results may differ.
//
// Plans saved by Attack require your own nodes. Replay them with [Load] and [Attack] instead.
func Replay(ctx context.Context, path string, cfg Config) (*Found, error) {
	cfg, err := Load(path, cfg)
	if err != nil {
		return nil, err
	}
	if cfg.Tier == Nodes {
		return nil, fmt.Errorf("%s is a plan for user-supplied nodes: specify them with redlock chaos "+
			"replay --nodes, or use Load and Attack in a test",
			path)
	}
	return Run(ctx, cfg)
}

// Load reads a saved plan and returns a copy of cfg with Tier, Seed, Plan and TTL set to replay it.
func Load(path string, cfg Config) (Config, error) {
	file, err := os.Open(path)
	if err != nil {
		return cfg, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, fault.MaxPlanSize+1)) // ParsePlan refuses the extra byte.
	if err != nil {
		return cfg, err
	}
	p, err := fault.ParsePlan(string(text))
	if err != nil {
		return cfg, fmt.Errorf("%s: %w", path, err)
	}
	cfg.Tier = Tier(p.Tier)
	cfg.Seed = p.Seed
	cfg.Plan = string(text)
	cfg.TTL = p.TTL
	return cfg, nil
}

// Recheck runs the checkers on a saved history.
func Recheck(path string) (history.Header, check.Summary, error) {
	f, err := os.Open(path)
	if err != nil {
		return history.Header{}, check.Summary{}, err
	}
	defer f.Close()
	if err := checkSize(f); err != nil {
		return history.Header{}, check.Summary{}, fmt.Errorf("%s: %w", path, err)
	}
	h, sum, err := check.Read(f, check.Tally{})
	if err != nil {
		err = fmt.Errorf("%s: %w", path, err)
	}
	return h, sum, err
}

// checkSize refuses a history that is too large before any of it is in memory. A pipe can be
// read only once, so it is left to the limits of the reader.
func checkSize(f *os.File) error {
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return err
	}
	return history.CheckSize(io.NewSectionReader(f, 0, info.Size()))
}
