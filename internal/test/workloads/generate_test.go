package workloads

import (
	"math/rand/v2"
	"time"
)

const (
	ms = time.Millisecond
	// shortestTimeout is the timeout of the first class of callers. No other class has a shorter one.
	shortestTimeout = time.Second
	// disturbanceStart is when the slow hold or the burst of a workload begins.
	disturbanceStart = 2 * time.Second
	// warmUp is how long an overload runs before its work is measured.
	warmUp = 6 * time.Second
)

// callStyle is how a caller uses its context's deadline.
type callStyle string

const (
	doWithDeadline   callStyle = "Do, and the deadline ends the work"
	lockWithDeadline callStyle = "Lock, and the deadline ends the work"
	doToCompletion   callStyle = "Do, and the deadline limits only the wait"
	lockToCompletion callStyle = "Lock, and the deadline limits only the wait"
)

func (s callStyle) usesDo() bool { return s == doWithDeadline || s == doToCompletion }

func (s callStyle) deadlineEndsWork() bool { return s == doWithDeadline || s == lockWithDeadline }

// lockKind is what a caller requests.
type lockKind string

const (
	exclusive lockKind = "exclusive lock"
	shared    lockKind = "shared lock"
	multiLock lockKind = "multi-lock"
	permit    lockKind = "permit"
)

// class is a group of callers that behave alike. The fields of class and workload are exported so that %+v prints their
// durations readably.
type class struct {
	Kind    lockKind
	Style   callStyle
	Timeout time.Duration
	// MeanHold is the average duration of the work, and Jitter is the fraction by which it varies in either direction.
	MeanHold time.Duration
	Jitter   float64
	// Cleanup is how long a caller keeps the lock on average after its deadline has ended the work.
	Cleanup time.Duration
	// Workers is the number of callers that make one call after another.
	Workers int
	// MeanInterval is the average time between arrivals, or 0 if the class has none.
	MeanInterval time.Duration
	// IsSteady is true if the intervals vary only by the fraction IntervalJitter. Otherwise the arrivals are independent.
	IsSteady       bool
	IntervalJitter float64
}

func (c class) randomHold(r *rand.Rand) time.Duration {
	return scale(c.MeanHold, between(r, 1-c.Jitter, 1+c.Jitter))
}

func (c class) randomInterval(r *rand.Rand) time.Duration {
	if c.IsSteady {
		return scale(c.MeanInterval, between(r, 1-c.IntervalJitter, 1+c.IntervalJitter))
	}
	return scale(c.MeanInterval, r.ExpFloat64())
}

// workload describes the callers of one lock or semaphore.
type workload struct {
	Seed    uint64
	Lockers int
	Nodes   int
	// Capacity is the number of permits, or 1 for a lock.
	Capacity int
	Classes  []class
	// SlowHold is the duration of a single slow hold, or 0.
	SlowHold time.Duration
	// Burst is the total work of a single burst of calls, or 0.
	Burst    time.Duration
	Duration time.Duration
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func scale(d time.Duration, factor float64) time.Duration { return time.Duration(float64(d) * factor) }

func between(r *rand.Rand, low, high float64) float64 { return low + (high-low)*r.Float64() }

// newWorkload returns a workload with up to three classes, which have no callers yet.
func newWorkload(r *rand.Rand, seed uint64, longestHold time.Duration, timeouts ...time.Duration) workload {
	w := workload{Seed: seed, Capacity: 1}
	w.Lockers = pick(r, 1, 1, 2, 3, 5, 8, 20, 50)
	w.Nodes = pick(r, 1, 1, 3)
	kind := pick(r, exclusive, exclusive, shared, multiLock, permit)
	if kind == permit {
		w.Capacity = pick(r, 2, 3)
	}
	for range pick(r, 1, 2, 3) {
		c := class{Kind: kind, Timeout: pick(r, timeouts...)}
		if kind != permit {
			c.Kind = pick(r, exclusive, kind)
		}
		c.Style = pick(r, doWithDeadline, doWithDeadline, lockWithDeadline, lockToCompletion, lockToCompletion, doToCompletion)
		c.MeanHold = time.Duration(between(r, float64(40*ms), float64(longestHold))).Round(ms)
		c.Jitter = pick(r, 0, 0.3, 0.3, 0.9)
		c.Cleanup = pick(r, 0, 2*ms, 25*ms)
		w.Classes = append(w.Classes, c)
	}
	w.Classes[0].Timeout = shortestTimeout
	return w
}

// ordinaryWorkload returns a workload that is within the capacity of its lock.
func ordinaryWorkload(seed uint64) workload {
	r := rand.New(rand.NewPCG(seed, 1))
	w := newWorkload(r, seed, 300*ms, shortestTimeout, 1500*ms, 3*time.Second, 8*time.Second)
	w.Duration = 20 * time.Second
	load := between(r, 0.3, 0.95) * float64(w.Capacity)
	pattern := pick(r, "arrivals", "workers", "mixed")
	switch {
	case pattern == "arrivals":
		addArrivals(w.Classes, load)
	case pattern == "mixed" && len(w.Classes) > 1:
		// Short requests arrive while workers keep the lock busy.
		w.Classes[0].MeanHold = 5 * ms
		w.Classes[0].MeanInterval = 250 * ms
		addWorkers(w.Classes[1:], load)
	default:
		addWorkers(w.Classes, load)
	}
	if r.IntN(2) == 0 {
		makeSteady(r, w.Classes)
	}
	return w
}

// disturbedWorkload returns an ordinary workload with one slow hold or one burst of calls.
func disturbedWorkload(seed uint64) workload {
	r := rand.New(rand.NewPCG(seed, 2))
	w := ordinaryWorkload(seed)
	if r.IntN(3) == 0 {
		w.Burst = scale(shortestTimeout, between(r, 1.2, 2.2))
	} else {
		w.SlowHold = scale(pick(r, w.Classes...).Timeout, between(r, 0.8, 1.5))
	}
	w.Duration = disturbanceStart + w.Burst + w.SlowHold + 14*time.Second
	return w
}

// overloadedWorkload returns a workload with 1.5 to 4 times as many random arrivals as can be served.
func overloadedWorkload(seed uint64, style callStyle) workload {
	r := rand.New(rand.NewPCG(seed, 3))
	w := newWorkload(r, seed, 200*ms, shortestTimeout, 1500*ms, 2*time.Second)
	w.Duration = warmUp + 8*time.Second
	load := between(r, 1.5, 4) * float64(w.Capacity)
	addArrivals(w.Classes, load)
	hasReaders := false
	for i := range w.Classes {
		w.Classes[i].Style = style
		hasReaders = hasReaders || w.Classes[i].Kind == shared
	}
	if hasReaders {
		// Readers do not wait for each other, so writers must cause the whole overload.
		w.Classes[0].Kind = exclusive
		addArrivals(w.Classes[:1], load)
	}
	return w
}

// steadyOverload returns a workload of one class with 1.1 to 3 times as many steady arrivals as can be served. A
// second class would make the arrivals irregular, so that some calls time out in the queue and reveal the overload.
func steadyOverload(seed uint64, style callStyle) workload {
	r := rand.New(rand.NewPCG(seed, 5))
	w := newWorkload(r, seed, 200*ms, shortestTimeout)
	w.Duration = warmUp + 10*time.Second
	w.Classes = w.Classes[:1]
	c := &w.Classes[0]
	c.Style = style
	if c.Kind == shared {
		c.Kind = exclusive
	}
	addArrivals(w.Classes, between(r, 1.1, 3)*float64(w.Capacity))
	makeSteady(r, w.Classes)
	return w
}

func makeSteady(r *rand.Rand, classes []class) {
	for i := range classes {
		classes[i].IsSteady = true
		classes[i].IntervalJitter = pick(r, 0, 0.05, 0.3, 0.5)
	}
}

// addArrivals gives the classes independent arrivals that together request load seconds of work per second.
func addArrivals(classes []class, load float64) {
	for i := range classes {
		classes[i].MeanInterval = scale(classes[i].MeanHold, float64(len(classes))/load)
	}
}

// addWorkers gives the classes so many workers that one turn of all takes about load times the shortest timeout.
func addWorkers(classes []class, load float64) {
	timePerClass := scale(shortestTimeout, load/float64(len(classes)))
	for i := range classes {
		classes[i].Workers = max(1, int(timePerClass/classes[i].MeanHold))
	}
}
