package settings

import "time"

// longestSeedingTTL is the longest TTL that becomes the MaxTTL of new nodes without WithMaxTTL. The MaxTTL is the
// quarantine for every client of the nodes, so one application's long TTL would stop all others for that long.
const longestSeedingTTL = time.Minute

// MaxTTLForNewNodes returns the MaxTTL that new nodes get if this Locker is the first to ask them for a lock. A
// value below the shortest quarantine would not shorten a restart. It would only weaken the promises for the locks
// of later clients, which usually have the default TTL.
func (s *Locker) MaxTTLForNewNodes() time.Duration {
	if !s.RestartGuard {
		return s.MaxTTL // Nothing is stored on the nodes.
	}
	if s.TTLLimit == Forever && s.TTL > longestSeedingTTL {
		return defaultTTL // The Locker's locks are long locks (R19).
	}
	return max(s.MaxTTL, min(s.MinQuarantine, defaultTTL))
}

// MaxTTLForBootstrap returns the MaxTTL that Bootstrap gives to new nodes. Bootstrap is an operator's call, so the
// value of WithMaxTTL is taken as it is.
func (s *Locker) MaxTTLForBootstrap() time.Duration {
	if s.TTLLimit != Forever {
		return s.MaxTTL
	}
	return s.MaxTTLForNewNodes()
}
