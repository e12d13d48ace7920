package model

import (
	"cmp"
	"strconv"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// epoch is the record in which a node stores its fleet settings and quarantine state; see epoch.lua.
type epoch struct {
	// identity is the master_replid of the data that may vote, or empty if the server has no epoch.
	identity string
	// maxTTL is the longest TTL that a quarantine covers, in ms.
	maxTTL int64
	// n is the number of nodes in the fleet.
	n int
	// admitted is when the quarantine began, in ms.
	admitted int64
	// quarantine is the length of the quarantine in ms.
	quarantine int64
	// floor is the exclusive lower bound of the server's fencing tokens.
	floor uint64
	// caughtUp is true if the server has a floor, and so may vote.
	caughtUp bool
}

// identityRecord names the process that had the data when the epoch was last valid.
type identityRecord struct{ run, identity string }

func decimal(n int64) string { return strconv.FormatInt(n, 10) }

// checkVote mirrors check_vote in check-vote.lua. If the server may not vote, it returns an abstention, which is the script
// result that gives the reason. Otherwise it returns nil and the token floor. A simulated server is always a master.
func (s *Server) checkVote(n int) (abstention []any, floor uint64) {
	ep := &s.Data.epoch
	switch {
	case ep.identity == "":
		return []any{"new"}, 0
	case ep.n != n:
		return []any{"config", decimal(ep.maxTTL), strconv.Itoa(ep.n)}, 0
	case ep.identity != s.Identity:
		if s.Data.identityRecord != (identityRecord{run: s.RunID, identity: ep.identity}) || s.Promoted {
			return []any{"new"}, 0
		}
		ep.identity = s.Identity
		s.Data.identityRecord.identity = s.Identity
	}
	switch left := s.microsAfterAdmission(ep.quarantine) - s.nowMicros(); {
	case ep.caughtUp:
		return nil, ep.floor
	case left > ep.quarantine*1000:
		return []any{"new"}, 0
	case left > 0:
		return []any{"quarantine", decimal((left + 999) / 1000)}, 0
	}
	return []any{"behind"}, 0
}

// longestTTL returns the longest TTL in ms that an unlisted lock here may have, given the MaxTTL.
func (s *Server) longestTTL(maxTTL int64) int64 { return s.longestInUse(s.Data.ttls, maxTTL) }

// longestInUse returns the maximum of its argument longest and the TTLs in record that are still in use.
func (s *Server) longestInUse(record map[int64]int64, longest int64) int64 {
	for ttl, ends := range record {
		if ends >= s.nowMillis() {
			longest = max(longest, ttl)
		}
	}
	return longest
}

// recordTTLInUse records that a lock with this TTL in ms may begin now.
func (s *Server) recordTTLInUse(ttl int64) {
	s.Data.ttls[ttl] = max(s.Data.ttls[ttl], s.nowMillis()+ttl)
}

func (s *Server) setMaxTTL(rules *protocol.Rules, req *protocol.Request) any {
	ep := &s.Data.epoch
	old := ep.maxTTL
	switch {
	case ep.identity == "":
		return resultNo
	case ep.n != rules.N:
		return []any{"config", decimal(old), strconv.Itoa(ep.n)}
	case old > toMillis(req.TTL):
		if !ep.caughtUp {
			quarantineEnd := min(ep.admitted, s.nowMillis()) + ep.quarantine
			s.Data.ttls[old] = max(s.Data.ttls[old], quarantineEnd)
		}
		s.recordTTLInUse(old)
	}
	ep.maxTTL = toMillis(req.TTL)
	return old
}

// checkGuard calls checkVote if the client uses the restart guard.
func (s *Server) checkGuard(rules *protocol.Rules) (abstention []any, floor uint64) {
	if !rules.Guard {
		return nil, 0
	}
	abstention, floor = s.checkVote(rules.N)
	if reasonOf(abstention) == "quarantine" {
		s.Stats.Quarantine++
	}
	return abstention, floor
}

// reasonOf returns the first element of an abstention, or "" for none.
func reasonOf(abstention []any) string {
	if abstention == nil {
		return ""
	}
	return abstention[0].(string)
}

// votes reports whether the server votes for a client with these rules.
func (s *Server) votes(rules *protocol.Rules) bool {
	abstention, _ := s.checkVote(rules.N)
	return abstention == nil
}

// isWaiting reports whether only its quarantine or its catch-up keeps the server from voting.
func (s *Server) isWaiting(rules *protocol.Rules) bool {
	abstention, _ := s.checkVote(rules.N)
	return reasonOf(abstention) == "quarantine" || reasonOf(abstention) == "behind"
}

// status mirrors report_status in report-status.lua.
func (s *Server) status(abstention []any) []any {
	maxTTL := s.Data.epoch.maxTTL
	status := []any{maxTTL, boolResult(abstention == nil), s.longestTTL(maxTTL), s.longLockTTL()}
	if abstention == nil {
		return s.withPlaceholderFlag(append(status, decimal(int64(s.Data.epoch.floor))))
	}
	return s.withPlaceholderFlag(append(status, abstention))
}

// microsAfterAdmission returns the time in µs that lies the given ms after the start of the
// quarantine.
func (s *Server) microsAfterAdmission(quarantine int64) int64 {
	return (s.Data.epoch.admitted + quarantine) * 1000
}

// Quarantine starts a quarantine of length d, as a client does that finds new data.
func (s *Server) Quarantine(rules protocol.Rules, d time.Duration) {
	rules.Lag = 0
	s.admit(&rules, protocol.Admit{MinQuarantine: d, ExpectEpoch: true, ClientUnixMillis: uint64(time.Now().UnixMilli())})
	s.Data.epoch.quarantine = toMillis(d)
}

// Floor returns the exclusive lower bound of the server's fencing tokens, or 0 if the server has not caught up.
func (s *Server) Floor() uint64 { return s.Data.epoch.floor }

// LowerFloor lowers the token floor, as if it had been set that much earlier.
func (s *Server) LowerFloor(by time.Duration) {
	s.Data.epoch.floor -= uint64(by.Microseconds())
	s.Data.counters[keptFloor] = s.Data.epoch.floor
}

// keptFloor is the member of the counters that token-floor.lua writes. Unlike there, it must differ from every lock key.
const keptFloor = keyspace.Counters + ":" + keyspace.FloorMember

// keepFloor mirrors keep_floor in token-floor.lua.
func (s *Server) keepFloor() {
	if s.Data.epoch.caughtUp {
		s.Data.counters[keptFloor] = max(s.Data.counters[keptFloor], s.Data.epoch.floor)
	}
}

// admit starts the quarantine of a server with new data, as start-quarantine.lua does.
func (s *Server) admit(rules *protocol.Rules, req protocol.Admit) any {
	maxTTL := cmp.Or(s.Data.epoch.maxTTL, toMillis(rules.MaxTTL))
	abstention, _ := s.checkVote(rules.N)
	if reasonOf(abstention) == "config" {
		return abstention
	}
	if reasonOf(abstention) == "new" {
		watch := s.currentWatch(rules, req)
		if !req.ExpectEpoch && s.Data.epoch.identity == "" {
			if req.GivesHeadStart {
				s.continueWatch(watch)
			}
			return []any{resultNo, resultNo, resultNo, resultNo}
		}
		if toMillis(req.LongestTTL) > s.longestTTL(maxTTL) {
			s.recordTTLInUse(toMillis(req.LongestTTL))
		}
		quarantine := max(s.longestTTL(maxTTL), toMillis(req.MinQuarantine)) + toMillis(rules.Lag)
		s.keepFloor()
		s.Data.epoch = epoch{identity: s.Identity, maxTTL: maxTTL, n: rules.N, admitted: watch.start, quarantine: quarantine}
		s.Data.quarantineStart = watch.clientStart
		s.Stats.Admissions++
	}
	s.identify(rules.Lag != 0)
	abstention, _ = s.checkVote(rules.N)
	return s.status(abstention)
}

// identify records which process has the data, as epoch-records.lua does.
func (s *Server) identify(behindSentinel bool) {
	run := s.RunID
	if behindSentinel || s.Data.identityRecord == (identityRecord{identity: s.Identity}) { // Behind Sentinel the record names no process.
		run = ""
	}
	s.Data.identityRecord = identityRecord{run: run, identity: s.Identity}
	s.Data.watch = watchRecord{}
}

// checkOldMaster mirrors check_old_master in check-old-master.lua. It returns an abstention if the master that
// this server has replaced may grant a key that lives here for another left ms, and otherwise nil.
func (s *Server) checkOldMaster(rules *protocol.Rules, left int64) []any {
	lag := toMillis(rules.Lag)
	if lag == 0 {
		return nil
	}
	abstention, _ := s.checkVote(rules.N)
	switch {
	case reasonOf(abstention) == "config", reasonOf(abstention) == "new":
		return abstention
	case !s.Data.epoch.caughtUp && s.nowMicros()+left*1000 < s.microsAfterAdmission(lag):
		return []any{"double"}
	}
	return nil
}

func (s *Server) highestCounter() (highest uint64) {
	for _, counter := range s.Data.counters {
		highest = max(highest, counter)
	}
	return highest
}

// mark returns the state that a catch-up reads from each peer: whether it votes, its highest token, its clock and its
// TTL limits.
func (s *Server) mark(rules *protocol.Rules) any {
	top := max(s.highestCounter(), s.Data.epoch.floor)
	ready := s.votes(rules)
	maxTTL := s.Data.epoch.maxTTL
	mark := []any{boolResult(ready), decimal(int64(top)), decimal(s.nowMicros()), maxTTL, s.longestTTL(maxTTL), s.longLockTTL()}
	return s.withPlaceholderFlag(mark)
}

// catchUp completes a catch-up. If the quarantine is over, it sets the token floor and lets the server vote.
func (s *Server) catchUp(rules *protocol.Rules, req protocol.CatchUp) any {
	ep := &s.Data.epoch
	surveyed := int64(req.SurveyedAt)
	clock := cmp.Or(int64(req.ClientUnixMillis), s.nowMillis())
	elapsed := max(0, clock-s.Data.quarantineStart)
	switch {
	case s.votes(rules):
		return boolResult(req.LongLockStep != protocol.ProbeBeforeCopy)
	case !s.isWaiting(rules), surveyed < s.microsAfterAdmission(0):
		return resultNo
	case req.SurveyedMaxTTL != 0 && toMillis(req.SurveyedMaxTTL) != ep.maxTTL:
		return resultNo
	}
	left := ep.admitted + ep.quarantine - s.nowMillis()
	onlyLagIsLeft := 0 < left && left <= toMillis(rules.Lag)
	if req.MaxTTL != 0 {
		if loweredBy := ep.maxTTL - toMillis(req.MaxTTL); loweredBy > 0 {
			s.recordTTLInUse(ep.maxTTL)
			if req.Grace == 0 && !onlyLagIsLeft {
				ep.quarantine -= loweredBy
			}
		}
		ep.maxTTL = toMillis(req.MaxTTL)
		ep.quarantine = max(ep.quarantine, toMillis(req.MinQuarantine)+toMillis(rules.Lag))
	}
	wait := ep.quarantine
	if req.LongLockStep == protocol.WaitOutLongLocks {
		wait = max(wait, toMillis(req.LongLockTTL)+toMillis(rules.Lag))
	}
	switch {
	case min(s.nowMicros(), surveyed) < s.microsAfterAdmission(wait+toMillis(req.Grace)):
		return resultNo
	case elapsed < wait-500:
		ep.admitted = s.nowMillis() - elapsed
		s.Data.quarantineStart = clock - elapsed
		return resultNo
	case req.LongLockStep == protocol.ProbeBeforeCopy:
		return resultYes
	}
	ep.floor = max(req.Floor, uint64(s.nowMicros()), s.Data.counters[keptFloor]+1)
	if req.LongLockTTL != 0 {
		ep.floor = max(ep.floor, s.highestCounter())
	}
	ep.caughtUp = true
	s.keepFloor()
	return resultYes
}

// survey returns the server's identity, and whether it has an epoch or any lock data.
func (s *Server) survey(rules *protocol.Rules) any {
	ep := &s.Data.epoch
	state := protocol.StateBlank
	readOnly := *s // A Survey stores no new identity.
	abstention, _ := readOnly.checkVote(rules.N)
	switch {
	case abstention == nil, reasonOf(abstention) == "behind":
		state = protocol.StateValid
	case ep.identity != "":
		state = protocol.StateEpoch
	case len(s.Data.counters) > 0 || len(s.Held("")) > 0:
		state = protocol.StateKeys
	}
	if ep.identity != "" {
		return s.withPlaceholderFlag([]any{s.Identity, string(state), decimal(s.nowMicros()), ep.maxTTL, s.longLockTTL()})
	}
	return []any{s.Identity, string(state), decimal(s.nowMicros())}
}

// vouch lets the server vote without a quarantine, as Bootstrap and ForceBootstrap request.
func (s *Server) vouch(rules *protocol.Rules, req protocol.Vouch) any {
	late := req.Deadline != 0 && s.nowMicros() > int64(req.Deadline)
	old := s.Data.epoch
	mayReplace := old.identity == "" || req.Force && old.n == rules.N
	if req.Identity != s.Identity || !mayReplace || late {
		return resultNo
	}
	if s.votes(rules) {
		return resultYes
	}
	maxTTL := max(old.maxTTL, toMillis(req.MaxTTL))
	s.Data.epoch = epoch{identity: s.Identity, maxTTL: maxTTL, n: rules.N, floor: max(req.Floor, old.floor), caughtUp: true}
	s.keepFloor()
	s.identify(rules.Lag != 0)
	return resultYes
}

// checkWrite only asks the guard, because the model has neither a memory limit nor permissions.
func (s *Server) checkWrite(rules *protocol.Rules) any {
	if abstention, _ := s.checkGuard(rules); abstention != nil {
		return abstention
	}
	return resultYes
}

// watch answers a client's periodic status check.
func (s *Server) watch(rules *protocol.Rules, req protocol.Watch) any {
	abstention, _ := s.checkVote(rules.N)
	switch {
	case s.Data.epoch.identity == "" && !req.ExpectEpoch:
		return []any{resultNo, resultNo, resultNo, resultNo}
	case abstention != nil && reasonOf(abstention) != "quarantine":
		return abstention
	}
	s.keepFloor()
	s.purgePlaceholders()
	return s.status(abstention)
}
