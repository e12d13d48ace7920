package model

import (
	"cmp"

	"github.com/quorumlock/redlock/node"
)

// token is that of a grant, as raise of guard.lua makes it: 0 without fencing.
func (s *Server) token(rules *node.Rules, req *node.Request, floor uint64) int64 {
	if !rules.Fencing {
		return no
	}
	p := max(min(req.Token, uint64(s.micros())+60e6), floor+1, s.Counter(req.Key)+1)
	s.SetCounter(req.Key, p)
	return int64(p)
}

func (s *Server) acquire(rules *node.Rules, req *node.Request) any {
	no, floor := s.may(rules, req)
	e, found := s.live(req.Key)
	switch {
	case no != nil:
		return no
	case node.Reader(req.Value):
		return s.share(rules, req, floor)
	case s.promised(req.Key, req.Standing):
		return s.holder(req.Key)
	case !found:
		s.set(req.Key, req.Value, req.TTL)
	case e.value != req.Value:
		return s.holder(req.Key)
	}
	return s.token(rules, req, floor)
}

func (s *Server) acquireAll(rules *node.Rules, req *node.Request) any {
	no, floor := s.may(rules, req)
	if no != nil {
		return no
	}
	repeated := false
	for i, want := range req.All {
		e, found := s.live(want.Key)
		if found && e.value != want.Value {
			return append(s.holder(want.Key), int64(i+1))
		}
		repeated = repeated || found
	}
	for i, want := range req.All {
		if !repeated && s.promised(want.Key, req.Standing) {
			return append(s.holder(want.Key), int64(i+1))
		}
	}
	for _, want := range req.All {
		if _, found := s.live(want.Key); !found {
			s.set(want.Key, want.Value, req.TTL)
		}
		floor = max(floor, s.Counter(want.Key))
	}
	token := s.token(rules, &node.Request{Key: req.All[0].Key, Token: req.Token}, floor)
	for _, want := range req.All {
		if token != 0 {
			s.atLeast(want.Key, uint64(token))
		}
	}
	return token
}

func (s *Server) extend(rules *node.Rules, req *node.Request) any {
	e, found := s.live(req.Key)
	mine, reads := s.holds(req.Key, req.Value), node.Reader(req.Value)
	maxTTL, behind := cmp.Or(s.Data.epoch.maxTTL, px(rules.MaxTTL)), rules.Guard && !s.Data.epoch.settled
	if mine && rules.Guard && px(req.TTL) > s.longest(maxTTL) {
		return []any{"long", text(maxTTL)}
	}
	if mine && s.doubled(rules, s.lives(req.Key, req.Value)) {
		return []any{"double"}
	}
	if !mine {
		if found && !(reads && e.value == node.ReadersHold) {
			return s.holder(req.Key)
		}
		if !req.Repair {
			return []any{int64(-2), "", given(behind)}
		}
		if no, _ := s.guard(px(rules.MaxTTL), rules.N, px(req.TTL)); no != nil {
			return no
		}
	}
	if rules.Guard && (s.Data.epoch.identity == "" || px(req.TTL) > maxTTL) {
		s.inUse(px(req.TTL))
	}
	switch {
	case reads:
		s.join(req.Key, req.Value, px(req.TTL))
	case !mine || s.pttl(req.Key) < px(req.TTL):
		s.set(req.Key, req.Value, req.TTL)
	}
	if rules.Fencing {
		if reads && !found { // writers may have come since it got its token
			s.atLeast(req.Key, s.Counter(req.Key)+1)
		}
		s.atLeast(req.Key, req.Token)
	}
	if mine {
		return yes
	}
	s.Seen.Repaired++
	return int64(2)
}

// heirOf is heir_of of queuekey.lua.
func heirOf(key, value string) string { return node.QueueKey(key) + ":" + value }

func (s *Server) release(req *node.Request) any {
	other := req.Other
	heir, _ := s.live(heirOf(req.Key, other))
	if heir.value != req.Value {
		other = ""
	}
	switch {
	case !s.holds(req.Key, req.Value):
		delete(s.Data.keys, heirOf(req.Key, req.Value))
		return no
	case node.Reader(req.Value):
		return s.part(req, other, heir.expires)
	case other != "":
		s.Data.keys[req.Key] = entry{other, max(heir.expires, s.millis()+1)}
	default:
		delete(s.Data.keys, req.Key)
		s.wake(req.Key)
	}
	return yes
}

func (s *Server) expire(req *node.Request) any {
	switch {
	case !s.holds(req.Key, req.Value):
		return s.release(req)
	case node.Reader(req.Value):
		s.part(req, req.Next, s.millis()+px(req.Live))
	default:
		s.set(req.Key, req.Next, req.Live)
	}
	s.wake(req.Key)
	return yes
}

func (s *Server) resume(rules *node.Rules, req *node.Request) any {
	no, floor := s.may(rules, req)
	uncovered := no != nil && no[0] == "long" && px(req.TTL) <= s.longest(cmp.Or(s.Data.epoch.maxTTL, px(rules.MaxTTL)))
	if uncovered {
		no, floor = s.may(rules, &node.Request{})
	}
	had := req.Other != node.ReadersHold && s.holds(req.Key, req.Other)
	heir, _ := s.live(heirOf(req.Key, req.Other))
	switch {
	case no != nil:
		return no
	case !had && !s.holds(req.Key, req.Value) && heir.value != "" && s.holds(req.Key, heir.value):
		return []any{"resuming"}
	case !had && !s.holds(req.Key, req.Value):
		return s.holder(req.Key)
	case had:
		left := s.lives(req.Key, req.Other)
		if left < 0 {
			left = px(req.TTL)
		}
		s.Data.keys[heirOf(req.Key, req.Other)] = entry{req.Value, s.millis() + max(1, left)}
	}
	if uncovered {
		s.inUse(px(req.TTL))
	}
	switch {
	case !node.Reader(req.Value):
		s.set(req.Key, req.Value, req.TTL)
	case node.Reader(req.Other):
		s.join(req.Key, req.Value, px(req.TTL))
		delete(s.Data.readers[req.Key], req.Other)
		s.shared(req.Key)
	default:
		s.join(req.Key, req.Value, px(req.TTL))
		s.wakeIn(s.queueOfName(req.Key), req.Key, 0, true, nil)
	}
	return s.token(rules, req, floor)
}

func (s *Server) fence(rules *node.Rules, req *node.Request) any {
	switch {
	case !s.holds(req.Key, req.Value):
		return no
	case s.doubled(rules, s.lives(req.Key, req.Value)):
		return []any{"double"}
	}
	s.atLeast(req.Key, req.Token)
	return yes
}

func (s *Server) force(key string) any {
	e, found := s.live(key)
	if !found {
		return no
	}
	holders := []any{e.value}
	if e.value == node.ReadersHold {
		holders = s.readersOf(key)
	}
	delete(s.Data.keys, key)
	delete(s.Data.readers, key)
	for _, value := range holders {
		s.tell(node.Forced, key, value.(string), 0, "")
	}
	s.wake(key)
	return yes
}
