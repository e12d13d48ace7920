package model

import (
	"cmp"
	"strconv"
	"time"

	"github.com/quorumlock/redlock/node"
)

// epoch is what a node stores about its part in a fleet: see guard.lua.
type epoch struct {
	identity       string // empty: there is none
	maxTTL         int64  // ms
	n              int
	admitted, wait int64 // ms
	floor          uint64
	settled        bool // floor is there
}

// known is the process that had the data when the epoch was last valid.
type known struct{ run, identity string }

func text(n int64) string { return strconv.FormatInt(n, 10) }

// guard is that of guard.lua. A server here is always a master.
func (s *Server) guard(guess int64, n int, ttl int64) (no []any, floor uint64) {
	ep := &s.Data.epoch
	long := ttl > cmp.Or(ep.maxTTL, guess)
	switch {
	case ep.identity == "" && long:
		return []any{"long", text(guess)}, 0
	case ep.identity == "":
		return []any{"new"}, 0
	case ep.n != n:
		return []any{"config", text(ep.maxTTL), strconv.Itoa(ep.n)}, 0
	case ep.identity != s.Identity:
		if s.Data.known != (known{s.Run, ep.identity}) || s.Promoted {
			return []any{"new"}, 0
		}
		ep.identity, s.Data.known.identity = s.Identity, s.Identity
	}
	switch left := s.begun(ep.wait) - s.micros(); {
	case ep.settled && long:
		return []any{"long", text(ep.maxTTL)}, 0
	case ep.settled:
		return nil, ep.floor
	case left > ep.wait*1000:
		return []any{"new"}, 0
	case left > 0 && long && ttl > guess:
		return []any{"long", text(ep.maxTTL)}, 0
	case left > 0:
		s.Seen.Quarantine++
		return []any{"quarantine", text((left + 999) / 1000)}, 0
	}
	return []any{"behind"}, 0
}

// longest and inUse are those of ttls.lua.
func (s *Server) longest(most int64) int64 {
	for ttl, ends := range s.Data.ttls {
		if ends >= s.millis() {
			most = max(most, ttl)
		}
	}
	return most
}

func (s *Server) inUse(ttl int64) { s.Data.ttls[ttl] = max(s.Data.ttls[ttl], s.millis()+ttl) }

func (s *Server) setMaxTTL(rules *node.Rules, req *node.Request) any {
	ep := &s.Data.epoch
	old := ep.maxTTL
	switch {
	case ep.identity == "":
		return no
	case ep.n != rules.N:
		return []any{"config", text(old), strconv.Itoa(ep.n)}
	case old > px(req.TTL):
		s.inUse(old)
	}
	ep.maxTTL = px(req.TTL)
	return old
}

// may is guard as the scripts call it that grant.
func (s *Server) may(rules *node.Rules, req *node.Request) (no []any, floor uint64) {
	if !rules.Guard {
		return nil, 0
	}
	return s.guard(px(rules.MaxTTL), rules.N, px(req.TTL))
}

func (s *Server) begun(wait int64) int64 { return (s.Data.epoch.admitted + wait) * 1000 }

// Quarantine begins one of this length, as a client does that finds new data.
func (s *Server) Quarantine(rules node.Rules, d time.Duration) {
	rules.Lag = 0
	s.admit(&rules, &node.Request{Quarantine: d, Other: "1", Value: text(time.Now().UnixMilli())})
	s.Data.epoch.wait = px(d)
}

// Floor is what the tokens of the server stay above; 0 if it has not caught up.
func (s *Server) Floor() uint64 { return s.Data.epoch.floor }

// LowerFloor lowers what the tokens of the server stay above, as if it had been set that much earlier.
func (s *Server) LowerFloor(by time.Duration) { s.Data.epoch.floor -= uint64(by.Microseconds()) }

// admit is admit.lua.
func (s *Server) admit(rules *node.Rules, req *node.Request) any {
	maxTTL := cmp.Or(s.Data.epoch.maxTTL, px(rules.MaxTTL))
	no, _ := s.guard(maxTTL, rules.N, 0)
	if no != nil && no[0] == "config" {
		return no
	}
	if no != nil && no[0] == "new" {
		if req.Other != "1" && s.Data.epoch.identity == "" {
			return []any{int64(0), int64(0), int64(0)}
		}
		if px(req.TTL) > s.longest(maxTTL) {
			s.inUse(px(req.TTL))
		}
		wait := max(s.longest(maxTTL), px(req.Quarantine)) + px(rules.Lag)
		s.Data.epoch = epoch{identity: s.Identity, maxTTL: maxTTL, n: rules.N, admitted: s.millis(), wait: wait}
		s.Data.began, _ = strconv.ParseInt(req.Value, 10, 64)
		s.Seen.Admissions++
	}
	s.identify(rules.Lag != 0)
	return []any{maxTTL, given(no == nil), s.longest(maxTTL)}
}

// identify is that of identify.lua.
func (s *Server) identify(lags bool) {
	run := s.Run
	if lags || s.Data.known == (known{"", s.Identity}) { // behind Sentinel
		run = ""
	}
	s.Data.known = known{run, s.Identity}
}

// valid says whether there is an epoch, for the data that is here.
func (s *Server) valid() bool {
	return s.Data.epoch.identity != "" && s.Data.epoch.identity == s.Identity
}

// doubled is that of double.lua, for a key that lives for another left ms.
func (s *Server) doubled(rules *node.Rules, left int64) bool {
	lag := px(rules.Lag)
	return lag != 0 && (!s.valid() || s.micros()+left*1000 < s.begun(lag))
}

func (s *Server) mark() any {
	var top uint64
	for _, n := range s.Data.counters {
		top = max(top, n)
	}
	ready := s.valid() && s.Data.epoch.settled
	if ready {
		top = max(top, s.Data.epoch.floor)
	}
	return []any{given(ready), text(int64(top)), text(s.micros()), s.Data.epoch.maxTTL, s.longest(s.Data.epoch.maxTTL)}
}

func (s *Server) settle(rules *node.Rules, req *node.Request) any {
	ep := &s.Data.epoch
	surveyed, _ := strconv.ParseInt(req.Other, 10, 64)
	clock, err := strconv.ParseInt(req.Value, 10, 64)
	if err != nil {
		clock = s.millis()
	}
	passed := max(0, clock-s.Data.began)
	switch {
	case !s.valid(), !ep.settled && surveyed < s.begun(0):
		return no
	case ep.settled:
		return yes
	case req.Next != "" && req.Next != text(ep.maxTTL):
		return no
	case req.TTL != 0:
		if less := ep.maxTTL - px(req.TTL); less > 0 {
			s.inUse(ep.maxTTL)
			ep.wait -= less * given(req.Live == 0)
		}
		ep.maxTTL, ep.wait = px(req.TTL), max(ep.wait, px(req.Quarantine)+px(rules.Lag))
	}
	switch {
	case min(s.micros(), surveyed) < s.begun(ep.wait+px(req.Live)):
		return no
	case passed < ep.wait-500:
		ep.admitted, s.Data.began = s.millis()-passed, clock-passed
		return no
	}
	ep.floor, ep.settled = max(req.Token, uint64(s.micros())), true
	return yes
}

func (s *Server) survey(rules *node.Rules) any {
	ep, state := &s.Data.epoch, node.Blank
	switch {
	case s.valid() && ep.n == rules.N && (ep.settled || s.micros() >= s.begun(ep.wait)):
		state = node.Valid
	case ep.identity != "":
		state = node.Epoch
	case len(s.Data.counters) > 0 || len(s.Held("")) > 0:
		state = node.Keys
	}
	if ep.identity != "" {
		return []any{s.Identity, string(state), text(s.micros()), ep.maxTTL}
	}
	return []any{s.Identity, string(state), text(s.micros())}
}

func (s *Server) vouch(rules *node.Rules, req *node.Request) any {
	latest, err := strconv.ParseInt(req.Value, 10, 64)
	if req.Other != s.Identity || s.Data.epoch.identity != "" || err == nil && s.micros() > latest {
		return no
	}
	s.Data.epoch = epoch{s.Identity, px(rules.MaxTTL), rules.N, 0, 0, req.Token, true}
	s.identify(rules.Lag != 0)
	return yes
}

func (s *Server) watch(req *node.Request) any {
	ep := &s.Data.epoch
	switch {
	case s.valid() && !ep.settled && s.micros() < s.begun(0):
		return []any{"new"}
	case s.valid() && !ep.settled && s.micros() >= s.begun(ep.wait):
		return []any{"behind"}
	case s.valid():
		return []any{ep.maxTTL, given(ep.settled), s.longest(ep.maxTTL)}
	case ep.identity != "" || req.Other == "1":
		return []any{"new"}
	}
	return []any{no, no, no}
}
