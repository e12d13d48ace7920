package main

import (
	"slices"
	"time"
)

// usualMaxTTL is that of clients that are told nothing, and the shortest quarantine.
const usualMaxTTL = 10 * time.Second

// noticed is how long a running client may take to let a node vote after its quarantine.
const noticed = 2 * time.Second

// judgeRestart says how long a restart would last now, and whether the next one may come.
func (e *examination) judgeRestart() {
	var maxTTL, longest, lag, oldest time.Duration
	var voters []millis // their MaxTTLs
	for _, s := range e.Nodes {
		if p := s.Epoch; p != nil {
			maxTTL, longest = max(maxTTL, time.Duration(p.MaxTTL)), max(longest, time.Duration(p.MaxTTL), p.longest)
			lag, oldest = max(lag, p.lag), max(oldest, p.since)
		}
		if s.State == votes {
			voters = append(voters, s.Epoch.MaxTTL)
		}
	}
	if maxTTL == 0 {
		return
	}
	restart := max(longest, usualMaxTTL) + lag
	e.MaxTTL, e.Restart = millis(maxTTL), millis(restart)
	const lasts = "MaxTTL is %v, and a node that restarts now does not vote for %v"
	if voters != nil && slices.Min(voters) != slices.Max(voters) {
		e.find(problem, nil, "the nodes have different MaxTTLs, from %v to %v: run redlock init --max-ttl with the one that all should have", time.Duration(slices.Min(voters)), time.Duration(slices.Max(voters)))
	}
	switch {
	case longest > max(maxTTL, usualMaxTTL):
		e.find(note, nil, lasts+": locks from before MaxTTL was lowered may be that long. This ends by itself, at most %v after the last of them was renewed", maxTTL, restart, longest)
	case maxTTL > usualMaxTTL:
		e.find(note, nil, lasts+". If that is too long, give all clients shorter TTLs and run, for instance, redlock init --max-ttl %v", maxTTL, restart, usualMaxTTL)
	case maxTTL < usualMaxTTL:
		e.find(note, nil, lasts+". Clients with the default TTL are refused until you run redlock init --max-ttl %v", maxTTL, restart, usualMaxTTL)
	default:
		e.find(note, nil, lasts, maxTTL, restart)
	}

	e.NextMayGo = len(voters) == len(e.Nodes) && !e.has(problem)
	for _, s := range e.Nodes {
		// A holder gives its lock back to a node with the next renewal. Until then the lock is
		// lost if one more node goes. Nodes that came back together have missed no lock.
		if s.State == votes && s.Epoch.since < longest/3+noticed && s.Epoch.since < oldest-noticed {
			e.NextMayGo = false
			e.find(warning, s, "votes again, and held locks are still coming back to it: for another %s", short(longest/3+noticed-s.Epoch.since))
		}
	}
	if e.NextMayGo {
		e.find(note, nil, "the next node may be restarted or replaced now, if all clients list these nodes")
	} else {
		e.find(note, nil, "do not restart or replace another node yet")
	}
}
