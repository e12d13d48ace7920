package transport

import "testing"

// The successor has the key, as if the release had not been replicated.
func TestReleaseIsRepeatedOnTheSuccessor(t *testing.T) {
	const mayFailOver = "guard watching maxttl=10s lag=3s n=3"
	for name, row := range map[string]struct {
		settings, release string
		// calm is how long the master goes on working after the release, and outage how long it is then away.
		calm, outage string
		wantKey      string
	}{
		"a long lock":          {mayFailOver, "release k mine ttl=1h", "32s", "0s", "nil"},
		"a hand-over":          {mayFailOver, "pass k mine ttl=1h", "1s", "0s", "nil"},
		"a MinHold":            {mayFailOver, "expire k mine ttl=1h next=placeholder live=1m", "1s", "0s", "placeholder"},
		"only a long MinHold":  {mayFailOver, "expire k mine ttl=10s next=placeholder live=24h", "1s", "0s", "placeholder"},
		"a slow failover":      {mayFailOver, "release k mine ttl=1h", "1s", "2m", "nil"},
		"no guard":             {"watching maxttl=1h lag=3s", "release k mine ttl=1h", "1s", "0s", "nil"},
		"not a short lock":     {mayFailOver, "release k mine ttl=10s", "1s", "0s", "mine"},
		"not an old release":   {mayFailOver, "release k mine ttl=1h", "35s", "0s", "mine"},
		"not without replicas": {"guard watching maxttl=10s n=3", "release k mine ttl=1h", "1s", "0s", "mine"},
		"the only node":        {"guard watching maxttl=10s n=1", "release k mine ttl=1h", "1s", "0s", "nil"},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(s *subject) {
				successor := s.beside("")
				n := s.another(row.settings)
				n.do("vouch ttl=10s")
				n.do("SET k mine")
				successor.do("SET k mine")
				n.do(row.release + " -> granted")
				n.do("sleep " + row.calm)
				n.do("kill")
				n.do("sleep " + row.outage)
				n.lead(successor)
				n.do("sleep 4s")
				successor.do("GET k -> " + row.wantKey)
			})
		})
	}
}
