package model

import "github.com/quorumlock/redlock/internal/protocol"

// watchLife is how long in ms a watchRecord outlives a check.
const watchLife = 3000

// watchRecord records since when clients have watched a server without an epoch; see head-start.lua. Its times are in
// ms. The model always stores the record on the server, as the scripts do if the database is not empty.
type watchRecord struct {
	identity string
	lag      int64
	// start and expires use the server's clock, and clientStart uses a client's clock.
	start       int64
	clientStart int64
	expires     int64
}

// currentWatch returns the watch that is running, or else one that begins now.
func (s *Server) currentWatch(rules *protocol.Rules, req protocol.Admit) watchRecord {
	now := s.nowMillis()
	lag := toMillis(rules.Lag)
	stored := s.Data.watch
	if stored.identity == s.Identity && stored.lag == lag && stored.start <= now && now <= stored.expires {
		return stored
	}
	return watchRecord{identity: s.Identity, lag: lag, start: now, clientStart: int64(req.ClientUnixMillis)}
}

// continueWatch stores watch, unless an identity record is in its place.
func (s *Server) continueWatch(watch watchRecord) {
	if s.Data.identityRecord == (identityRecord{}) {
		watch.expires = s.nowMillis() + watchLife
		s.Data.watch = watch
	}
}
