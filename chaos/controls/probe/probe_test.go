package probe

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"reflect"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/controls"
	"github.com/quorumlock/redlock/chaos/report"
	"github.com/quorumlock/redlock/redlocktest"

	_ "github.com/quorumlock/redlock/internal/racecrash" // bubbles, and -race
)

// schedules have the names of the controls whose flaws they show. Their clients a, b and c have
// the numbers 1, 2 and 3, and what they hold in the end is unlocked, the latest first.
type schedules map[string]func(w *world)

var all = schedules{}

func init() {
	logging.Disable()
	for _, some := range []schedules{majority, restarts, evictions, tokens, onProcesses, waiting, ways, regressions} {
		maps.Copy(all, some)
	}
}

// Nothing is found in the library, whatever the schedule.
func TestClean(t *testing.T) {
	for name := range all {
		t.Run(name, func(t *testing.T) {
			if found := perform(t, name, false); len(found) > 0 {
				t.Error(found)
			}
		})
	}
}

// perform plays a schedule, in a bubble if it can, and returns all that breaks a rule.
func perform(t *testing.T, name string, on bool) (found []check.Finding) {
	if onProcesses[name] != nil {
		redlocktest.RequireFaketime(t)
		return newWorld(t, 5*ttl, redlocktest.Processes(), redlocktest.Proxied(), redlocktest.Faketime()).play(all[name], on)
	}
	synctest.Test(t, func(t *testing.T) { found = newWorld(t, ttl, redlocktest.Piped()).play(all[name], on) })
	return found
}

// TestControl plays the schedule of the control that is on, and reports what was found.
func TestControl(t *testing.T) {
	name := os.Getenv(controls.Env)
	if name == "" {
		t.Skip("the library is as it is: see TestClean, and package controls")
	} else if all[name] == nil {
		t.Fatalf("control %q has no schedule", name)
	}
	c := controls.All()[slices.IndexFunc(controls.All(), func(c controls.Control) bool { return c.Name == name })]
	began := time.Now()
	found := perform(t, name, true)
	r := report.Control{Name: name, Changed: c.Change(), Evidence: fmt.Sprint("not caught; found: ", check.Kinds(found))}
	if i := slices.IndexFunc(found, func(f check.Finding) bool { return f.Kind == c.By }); i >= 0 {
		r.Caught, r.Evidence = true, found[i].Text
	}
	r.Directed = &report.Detection{Found: r.Caught, Seeds: 1, Took: time.Since(began)}
	entry := reflect.ValueOf(all[name]).Pointer()
	file, line := runtime.FuncForPC(entry).FileLine(entry)
	r.Schedule = fmt.Sprintf("chaos/controls/probe/%s:%d", path.Base(file), line)
	if !testing.Short() && c.Search != "" {
		r.Random = search(t, c)
	}
	fmt.Print(controls.Mark)
	if err := json.NewEncoder(os.Stdout).Encode(r); err != nil {
		t.Error(err)
	}
}
