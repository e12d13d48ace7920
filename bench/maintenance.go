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

// The suite that holds routine maintenance against its aims. Its clients are in maintenance_clients.go.

// The tests replace these, since each event takes up to a minute.
var (
	maintenanceEvents = maintenance.Events()
	// heldTTLs alternate among the held locks. The second is above the default MaxTTL, and so makes a long lock.
	heldTTLs = [2]time.Duration{10 * time.Second, 14 * time.Second}
)

const (
	// heldInMaintenance is how many locks each library holds throughout an event.
	heldInMaintenance = 12
	// attemptInterval is how often each library tries to lock a new name.
	attemptInterval = 100 * time.Millisecond
	// recoveryTimeout limits the wait for a library's first lock, before an event and after it.
	recoveryTimeout = time.Minute
)

// library names one of the two libraries, as the table does.
type library string

const (
	ourLibrary   library = "`redlock`"
	rivalLibrary library = "redsync"
)

// key returns the key of one of the library's numbers in a round: "refused", "lost", or "pause" in seconds.
func (l library) key(number string) string { return string(l) + " " + number }

// meetsAim judges the library's numbers of one round.
func (l library) meetsAim(event maintenance.Event, n numbers) bool {
	return n.get(l.key("refused")) == 0 && n.get(l.key("lost")) == 0 && n.get(l.key("pause")) <= event.MaxPause.Seconds()
}

// routineMaintenance plays each event on servers of its own, which this library and redsync use at the same time.
func routineMaintenance(r *run) {
	events := slices.DeleteFunc(slices.Clone(maintenanceEvents), func(e maintenance.Event) bool { return !r.selects(e.Name) })
	measured := make([]series, len(events))
	for round := range r.rounds {
		fmt.Fprintf(progress, "maintenance, round %d of %d\n", round+1, r.rounds)
		// The events run side by side, because they mostly wait.
		errs := make([]error, len(events))
		var playing sync.WaitGroup
		for i, event := range events {
			playing.Go(func() {
				if err := attempt(func() { measured[i] = append(measured[i], r.liveThrough(event)) }); err != nil {
					errs[i] = fmt.Errorf("%s: %w", r.label(event.Name), err)
				}
			})
		}
		playing.Wait()
		check(errors.Join(errs...))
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
		met, len(events), heldInMaintenance, heldTTLs[0], heldTTLs[1], attemptInterval, r.aftermath(), many(r.rounds, "rounds"))
}

// setMaintenanceRow fills the row of an event, and reports whether it meets its aim.
func (t *table) setMaintenanceRow(event maintenance.Event, s series) bool {
	for _, l := range []library{ourLibrary, rivalLibrary} {
		lost, pause := "${lost.0}", "${median.1} / ${longest.1}"
		if s.max(l.key("refused")) > 0 {
			lost, pause = "rejected by `Open`", "–"
		}
		pauses := numbers{"median": s.median(l.key("pause")), "longest": s.max(l.key("pause"))}
		t.set(event.Name, string(l)+": held locks lost", lost, numbers{"lost": s.max(l.key("lost"))})
		t.set(event.Name, string(l)+": no new lock for, s", pause, pauses)
	}
	met := !slices.ContainsFunc(s, func(n numbers) bool { return !ourLibrary.meetsAim(event, n) })
	verdict := "**no**"
	if met {
		verdict = "yes"
	}
	t.set(event.Name, "aim: none lost, and a pause of at most", "${aim_s.0} s", numbers{"aim_s": event.MaxPause.Seconds()})
	t.set(event.Name, "met", verdict, nil)
	return met
}

// liveThrough plays one event on new servers. The errors of a library that misses the aim go to the progress report.
func (r *run) liveThrough(event maintenance.Event) numbers {
	deployment := must(event.Deploy())
	defer deployment.Close()
	clients := []*busyClient{redsyncClient(deployment.NewClient())}
	defer func() {
		for _, client := range clients {
			client.close()
		}
	}()
	n := numbers{ourLibrary.key("refused"): 0, rivalLibrary.key("refused"): 0}
	if locker, err := redlock.Open([]string{deployment.URL}); err != nil {
		fmt.Fprintf(progress, "%s: %v\n", r.label(event.Name), err)
		n[ourLibrary.key("refused")] = 1
		n[ourLibrary.key("lost")] = 0
		n[ourLibrary.key("pause")] = 0
	} else {
		clients = append(clients, redlockClient(locker))
	}

	began := r.watch(event, deployment, clients)
	for _, client := range clients {
		n[client.library.key("lost")] = client.countLost()
		n[client.library.key("pause")] = client.longestPause().Seconds()
		if !client.library.meetsAim(event, n) {
			fmt.Fprintf(progress, "%s, %s (times are relative to the start of the event):\n%s", r.label(event.Name), client.library, client.journal.format(began))
		}
	}
	return n
}

// aftermath returns for how long the clients are watched after an event. A holder may learn of a loss only when its
// lock expires, so a shorter time than the TTL would count a lost lock as held.
func (r *run) aftermath() time.Duration { return max(r.steady, heldTTLs[0], heldTTLs[1]) }

// watch lets the clients take their locks, plays the event, and watches its aftermath. It returns when the event began.
func (r *run) watch(event maintenance.Event, deployment *maintenance.Deployment, clients []*busyClient) (began time.Time) {
	// The renewals are spread evenly, and the event begins at a random point of their cycle. Otherwise no renewal might
	// ever meet a short phase of the event, such as the second in which a replaced master still takes writes.
	renewalCycle := max(heldTTLs[0], heldTTLs[1]) / 3
	for i := range heldInMaintenance {
		for _, client := range clients {
			check(client.hold(heldTTLs[i%len(heldTTLs)]))
		}
		time.Sleep(renewalCycle / heldInMaintenance)
	}
	time.Sleep(rand.N(renewalCycle))
	ctx, stop := context.WithCancel(context.Background())
	var trying sync.WaitGroup
	defer trying.Wait()
	defer stop()
	for _, client := range clients {
		trying.Go(func() { client.tryNewNames(ctx) })
	}

	began = time.Now()
	check(event.Play(deployment))
	time.Sleep(r.aftermath())
	// A pause that still lasts is measured to its end.
	for _, client := range clients {
		client.awaitGrant()
	}
	return began
}
