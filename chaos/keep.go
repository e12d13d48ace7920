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
	"github.com/quorumlock/redlock/internal/padding"
)

// DirEnv is the variable that names the folder in which tests keep plans and
// histories of runs that failed.
const DirEnv = "REDLOCK_CHAOS_DIR"

// Dir is where a test keeps them: in the folder that DirEnv names, or else in a
// new one, which stays if the test fails.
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

// keep writes a plan, and beside it a file with that ending, if there is a place and room
// for them. It says how to play the plan again.
func (f *Found) keep(p fault.Plan, ending string, write func(io.Writer) error) (plan, beside, replay string) {
	if f.Config.Dir == "" || f.Kept >= cmp.Or(f.Config.Keep, fewKept) {
		return "", "", ""
	}
	f.Kept++
	file, err := create(f.Config.Dir, p)
	if err == nil {
		plan, beside = file.Name(), strings.TrimSuffix(file.Name(), ".plan")+ending
		replay = fmt.Sprintf(cmp.Or(f.again, "redlock chaos replay %s"), plan)
		var text bytes.Buffer
		_, err = file.WriteString(p.String())
		err = errors.Join(err, file.Close(), write(&text), os.WriteFile(beside, text.Bytes(), 0o666))
	}
	if err != nil {
		f.fail(fmt.Sprintf("seed %d: keep the plan and its %s: %v", p.Seed, ending[1:], err))
	}
	return plan, beside, replay
}

// create makes the file of a plan: tier-seed.plan, or tier-seed-2.plan and so on,
// since what was kept before is evidence too. (A plan is played again, and several
// tests play the same seeds with other settings.)
func create(dir string, p fault.Plan) (*os.File, error) {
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

// Replay plays the plan in a file again. In a simulation the history is the
// same to the nanosecond, on the stack verdict and order of faults are, and
// elsewhere the plan is. One of Attack needs its nodes: see Load.
func Replay(ctx context.Context, path string, cfg Config) (*Found, error) {
	cfg, err := Load(path, cfg)
	if err != nil {
		return nil, err
	}
	if cfg.Tier == Nodes {
		return nil, fmt.Errorf("%s is a plan for nodes of yours: say which, with redlock chaos replay --nodes, or in a test with Load and Attack", path)
	}
	return Run(ctx, cfg)
}

// Load reads a plan that a run has left into the configuration of one that plays
// it again.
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
	cfg.Tier, cfg.Seed, cfg.Plan, cfg.TTL = Tier(p.Tier), p.Seed, string(text), p.TTL
	return cfg, nil
}

// Recheck judges a history in a file again.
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
