package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/test/maintenance"
	"github.com/quorumlock/redlock/redlock"
)

// This file contains the suite that checks routine maintenance against downtime targets. Its clients are in
// maintenance_clients.go.

// The tests replace these, since each event takes up to a minute.
var (
	maintenanceEvents = maintenance.Events()
	// heldTTLs alternate among the held locks. The second is above the default MaxTTL, and so makes a long lock.
	heldTTLs = [2]time.Duration{10 * time.Second, 14 * time.Second}
)

const (
	// heldInMaintenance is how many locks each library holds throughout an event.
	heldInMaintenance = 12
	// attemptInterval is how often each library tries to acquire a new lock.
	attemptInterval = 100 * time.Millisecond
	// recoveryTimeout limits the wait for a library's first lock, before an event and after it.
	recoveryTimeout = time.Minute
)

// library names one of the two libraries, as the table does.
type library string

const (
	redlockLibrary library = "`redlock`"
	redsyncLibrary library = "redsync"
)

// key returns the key of one of the library's numbers in a round: "refused", "lost", or "pause" in seconds.
func (l library) key(number string) string { return string(l) + " " + number }

// meetsTarget reports whether the library's results in one round meet the event's target.
func (l library) meetsTarget(event maintenance.Event, n numbers) bool {
	return n.get(l.key("refused")) == 0 && n.get(l.key("lost")) == 0 && n.get(l.key("pause")) <= event.MaxPause.Seconds()
}

// maintenanceSuite runs each event on separate servers, which this library and redsync use at the same time.
func maintenanceSuite(r *run) {
	events := slices.DeleteFunc(slices.Clone(maintenanceEvents), func(e maintenance.Event) bool { return !r.selects(e.Name) })
	measured := make([]series, len(events))
	for round := range r.rounds {
		fmt.Fprintf(progress, "maintenance, round %d of %d\n", round+1, r.rounds)
		// The events run concurrently, because they mostly wait.
		errs := make([]error, len(events))
		var running sync.WaitGroup
		for i, event := range events {
			running.Go(func() {
				if err := catchAbort(func() { measured[i] = append(measured[i], r.measureEvent(event)) }); err != nil {
					errs[i] = fmt.Errorf("%s: %w", r.label(event.Name), err)
				}
			})
		}
		running.Wait()
		abortOnError(errors.Join(errs...))
	}
	met := 0
	for i, event := range events {
		if r.setMaintenanceRow(event, measured[i]) {
			met++
		}
	}
	r.note("%d of %d targets met. Each library holds %d locks with TTLs of %v and %v, and attempts to acquire a new "+
		"lock every %v until %v after the event. Lost locks are reported for the worst round. Downtime is the "+
		"longest interval without an acquisition (median / maximum of %s). A target must be met in every round.",
		met, len(events), heldInMaintenance, heldTTLs[0], heldTTLs[1], attemptInterval, r.observationPeriod(), plural(r.rounds, "rounds"))
}

// setMaintenanceRow fills the row of an event, and reports whether this library met the target in every round.
func (t *table) setMaintenanceRow(event maintenance.Event, s series) bool {
	for _, l := range []library{redlockLibrary, redsyncLibrary} {
		lost, pause := "${lost.0}", "${median.1} / ${longest.1}"
		if s.max(l.key("refused")) > 0 {
			lost, pause = "rejected by `Open`", "–"
		}
		pauses := numbers{"median": s.median(l.key("pause")), "longest": s.max(l.key("pause"))}
		t.set(event.Name, string(l)+": held locks lost", lost, numbers{"lost": s.max(l.key("lost"))})
		t.set(event.Name, string(l)+": no new lock for, s", pause, pauses)
	}
	met := !slices.ContainsFunc(s, func(n numbers) bool { return !redlockLibrary.meetsTarget(event, n) })
	verdict := "**no**"
	if met {
		verdict = "yes"
	}
	t.set(event.Name, "aim: none lost, and a pause of at most", "${aim_s.0} s", numbers{"aim_s": event.MaxPause.Seconds()})
	t.set(event.Name, "met", verdict, nil)
	return met
}

// measureEvent runs one event on new servers. If a library misses the target, its errors are written to progress.
func (r *run) measureEvent(event maintenance.Event) numbers {
	deployment := must(event.Deploy())
	defer deployment.Close()
	clients := []*busyClient{redsyncClient(deployment.NewClient())}
	defer func() {
		for _, client := range clients {
			client.close()
		}
	}()
	n := numbers{redlockLibrary.key("refused"): 0, redsyncLibrary.key("refused"): 0}
	if locker, err := redlock.Open([]string{deployment.URL}); err != nil {
		fmt.Fprintf(progress, "%s: %v\n", r.label(event.Name), err)
		n[redlockLibrary.key("refused")] = 1
		n[redlockLibrary.key("lost")] = 0
		n[redlockLibrary.key("pause")] = 0
	} else {
		clients = append(clients, redlockClient(locker))
	}

	began := r.runEvent(event, deployment, clients)
	for _, client := range clients {
		n[client.library.key("lost")] = client.countLost()
		n[client.library.key("pause")] = client.longestPause().Seconds()
		if !client.library.meetsTarget(event, n) {
			fmt.Fprintf(progress, "%s, %s (times are relative to the start of the event):\n%s",
				r.label(event.Name), client.library, client.journal.format(began))
		}
	}
	return n
}

// observationPeriod returns how long the clients are observed after an event. A holder may notice a loss only when its
// lock expires, so a period shorter than the TTL could count a lost lock as held.
func (r *run) observationPeriod() time.Duration { return max(r.steady, heldTTLs[0], heldTTLs[1]) }

// runEvent makes the clients acquire their locks, runs the event, and waits for the observation period. It returns the
// event's start time.
func (r *run) runEvent(event maintenance.Event, deployment *maintenance.Deployment, clients []*busyClient) (began time.Time) {
	// The renewals are spread evenly, and the event begins at a random point in their cycle. Otherwise every renewal
	// might miss a short phase of the event, such as the second in which a replaced master still accepts writes.
	renewalCycle := max(heldTTLs[0], heldTTLs[1]) / 3
	for i := range heldInMaintenance {
		for _, client := range clients {
			abortOnError(client.hold(heldTTLs[i%len(heldTTLs)]))
		}
		time.Sleep(renewalCycle / heldInMaintenance)
	}
	time.Sleep(rand.N(renewalCycle))
	ctx, stop := context.WithCancel(context.Background())
	var trying sync.WaitGroup
	defer trying.Wait()
	defer stop()
	for _, client := range clients {
		trying.Go(func() { client.tryNewLocks(ctx) })
	}

	began = time.Now()
	abortOnError(event.Run(deployment))
	time.Sleep(r.observationPeriod())
	// If a client still cannot acquire locks, measure its downtime to the end.
	for _, client := range clients {
		client.waitForGrant()
	}
	return began
}
