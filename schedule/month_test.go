package schedule_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	_ "time/tzdata" // The test must not depend on the system's time zones.

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/schedule"
)

var (
	firstSeed = flag.Uint64("from", 1, "first seed of TestMonth")
	seedCount = flag.Uint64("seeds", 1, "number of seeds for TestMonth")
)

// TestMonth runs five hosts through a month of random faults, and compares the starts with the due times.
func TestMonth(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	for seed := *firstSeed; seed < *firstSeed+*seedCount; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			simulate(t, 3, func(d *deployment) {
				m := newMonth(d, seed, d.runPackage)
				for _, dueTimes := range m.episodes {
					m.runEpisode(dueTimes)
				}
				for _, due := range slices.Concat(m.episodes...) {
					if err := m.check(due); err != nil {
						t.Errorf("%v: %v\n%s", due.UTC(), err, m.historyAround(due))
					}
				}
				t.Logf("%d episodes, %d hosts, %d starts, %d messages", len(m.episodes), len(d.hosts), len(d.starts), len(d.messages))
			})
		})
	}
}

// This is the negative control of TestMonth.
func TestMonthCatchesTheRecipe(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	simulate(t, 3, func(d *deployment) {
		m := newMonth(d, *firstSeed, d.runRecipe(monthInterval))
		for _, dueTimes := range m.episodes {
			m.runEpisode(dueTimes)
			if slices.ContainsFunc(dueTimes, func(due time.Time) bool { return errors.Is(m.check(due), errRepeated) }) {
				return
			}
		}
		t.Error("no repeated run was found")
	})
}

const (
	monthInterval = 20 * time.Second
	// maxClockOffset is how far a host's clock can be from the true time.
	maxClockOffset = 25 * time.Second
	// maxFaultDuration exceeds the start window.
	maxFaultDuration = 80 * time.Second
)

// episodesOfMonth returns the due times for 02:00:00, 02:00:20 and 02:00:40 on each day in Berlin and in Sydney. During
// the month, Berlin's clocks skip that hour once, and Sydney's repeat it once.
func episodesOfMonth(t *testing.T) (episodes []timetable) {
	first := time.Date(2027, time.March, 10, 12, 0, 0, 0, time.UTC)
	countByZone := map[string]int{}
	for hour := first; hour.Before(first.AddDate(0, 1, 0)); hour = hour.Add(time.Hour) {
		for _, zone := range []string{"Europe/Berlin", "Australia/Sydney"} {
			location, err := time.LoadLocation(zone)
			require.NoError(t, err)
			if local := hour.In(location); local.Hour() == 2 {
				episodes = append(episodes, timetable{local, local.Add(monthInterval), local.Add(2 * monthInterval)})
				countByZone[zone]++
			}
		}
	}
	require.Equal(t, "episodes", fmt.Sprint(countByZone), "map[Australia/Sydney:32 Europe/Berlin:30]")
	return episodes
}

// month runs an episode of faults around each group of due times. Simulating the health checks of idle Lockers for a
// whole month would take most of an hour, so it skips the time between episodes by stepping all clocks.
type month struct {
	*deployment
	seed     uint64
	random   *rand.Rand
	program  program
	episodes []timetable
	// running has the five current hosts. The first suffers no fault in an episode, so that one host is always up.
	running []*host
	// spared has that host for each due time.
	spared map[time.Time]*host
	// skippedTime is the difference between the true time and the bubble's clock.
	skippedTime time.Duration
	// aimedFault hits a host on its way to starting a run. Random times rarely fall into those milliseconds.
	aimedFault atomic.Pointer[func(*host, step, string)]
	// interrupted maps the name of a record to its writer, if a fault has hit that host during or just after the write.
	interrupted sync.Map
}

func newMonth(d *deployment, seed uint64, run program) *month {
	m := &month{deployment: d, seed: seed, random: rand.New(rand.NewPCG(seed, 0)), program: run, episodes: episodesOfMonth(d.T)}
	m.spared = map[time.Time]*host{}
	// The last due time lets hosts start after the last episode.
	d.schedule = append(slices.Concat(m.episodes...), m.episodes[0][0].AddDate(1, 0, 0))
	d.job = func(ctx context.Context, run schedule.Occurrence) error {
		durations := []time.Duration{0, 0, time.Second, 5 * time.Second, 30 * time.Second}
		random := rand.New(rand.NewPCG(seed, uint64(run.Due.Unix())))
		return takes(durations[random.IntN(len(durations))])(ctx, run)
	}
	d.onStep = func(h *host, completed step, lockName string) {
		if fault := m.aimedFault.Load(); fault != nil {
			(*fault)(h, completed, lockName)
		}
	}
	m.skippedTime = time.Until(m.episodes[0][0].Add(-time.Hour))
	for range 5 {
		m.running = append(m.running, m.newHost())
	}
	return m
}

func (m *month) upTo(limit time.Duration) time.Duration {
	return time.Duration(m.random.Int64N(int64(limit)))
}

func (m *month) newHost() *host {
	limit := []time.Duration{time.Millisecond, time.Second, maxClockOffset}[m.random.IntN(3)]
	return m.startProgram(m.skippedTime+m.upTo(2*limit)-limit, m.program)
}

// skipTo steps the hosts' clocks to t. The nodes' clocks cannot be stepped, so it deletes the keys that would expire.
func (m *month) skipTo(t time.Time) {
	step := time.Until(t) - m.skippedTime
	m.skippedTime += step
	for _, h := range m.running {
		h.stepClock(step)
	}
	for key, nodes := range m.fleet.Keys(jobName + "*") {
		for _, i := range nodes {
			require.NoError(m, m.fleet.Node(i).Client().Del(m.Context(), key).Err())
		}
	}
}

// runEpisode injects faults around the due times, and returns when the hosts have dealt with them.
func (m *month) runEpisode(dueTimes timetable) {
	m.skipTo(dueTimes[0].Add(-maxClockOffset - 15*time.Second))
	for _, h := range m.running {
		h.recover() // A host that was left suspended wakes up hours late.
	}
	settled := time.After(2*maxClockOffset + maxFaultDuration + 50*time.Second)
	m.replaceStoppedHosts()
	time.Sleep(15 * time.Second)
	// The hosts' jitter is not seeded, so each episode has its own stream to keep the plan of a seed the same.
	m.random = rand.New(rand.NewPCG(m.seed, uint64(dueTimes[0].Unix())))
	m.random.Shuffle(len(m.running), func(i, j int) { m.running[i], m.running[j] = m.running[j], m.running[i] })
	for _, due := range dueTimes {
		m.spared[due] = m.running[0]
	}

	var faults sync.WaitGroup
	m.aimFault(&faults)
	m.restartNodes(&faults)
	for _, h := range m.running[1:] {
		inject, delay := m.randomFault(&faults), m.upTo(2*maxClockOffset+monthInterval)
		faults.Go(func() {
			time.Sleep(delay)
			inject(h)
		})
	}
	time.Sleep(2*maxClockOffset + monthInterval)
	m.aimedFault.Store(nil)
	m.replaceStoppedHosts()
	<-settled
	faults.Wait()
}

func (m *month) randomFault(faults *sync.WaitGroup) func(*host) {
	duration := m.upTo(maxFaultDuration)
	temporary := func(begin func(*host)) func(*host) {
		return func(h *host) {
			begin(h)
			faults.Go(func() {
				time.Sleep(duration)
				h.recover()
			})
		}
	}
	choices := []func(*host){
		temporary((*host).suspend), temporary((*host).suspend), temporary((*host).cut), (*host).suspend, (*host).crash,
		func(h *host) { h.stop() }, func(*host) {},
	}
	return choices[m.random.IntN(len(choices))]
}

func (m *month) aimFault(faults *sync.WaitGroup) {
	inject := m.randomFault(faults)
	target := []step{becameFirst, lockedJob, lockedRecord, wroteRecord}[m.random.IntN(4)]
	spared := m.running[0]
	fault := func(h *host, completed step, lockName string) {
		if h != spared && completed == target && m.aimedFault.Swap(nil) != nil {
			inject(h)
			// A host that survives the fault still completes a write that it has begun.
			if completed == wroteRecord || completed == lockedRecord && !h.hasCrashed() {
				m.interrupted.Store(lockName, h)
			}
		}
	}
	m.aimedFault.Store(&fault)
}

// restartNodes restarts some of the nodes without their data, one after another.
func (m *month) restartNodes(faults *sync.WaitGroup) {
	delay, order := m.upTo(2*maxClockOffset), m.random.Perm(3)[:m.random.IntN(4)]
	faults.Go(func() {
		time.Sleep(delay)
		for _, i := range order {
			if err := m.fleet.Node(i).RestartEmpty(); err != nil {
				m.Error(err)
			}
			time.Sleep(15 * time.Second)
		}
	})
}

func (m *month) replaceStoppedHosts() {
	for i, h := range m.running {
		if h.serving.Err() != nil {
			h.recover() // A suspended host could not finish its shutdown.
			m.running[i] = m.newHost()
		}
	}
}
