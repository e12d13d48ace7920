package node

import (
	"context"
	"fmt"
	"strconv"
	"time"
)

// Rules say when a node votes.
type Rules struct {
	// Guard keeps a node that may have forgotten locks from voting until the MaxTTL of the
	// fleet has passed, and at least MinQuarantine (R9). MaxTTL applies to a fleet that
	// has none yet. N must be the same for all clients of the fleet.
	Guard         bool
	MaxTTL        time.Duration
	MinQuarantine time.Duration
	N             int
	// Fencing gives each lock a token (R10).
	Fencing bool
	// Lag is how long an old master may still take writes after its replica was promoted.
	// It is zero for a node without replicas. Behind a Sentinel it is computed from the
	// settings of the node.
	Lag time.Duration

	maxTTLWord any // that of the fleet, in the form that scripts take
	eviction   evictionState
}

// updateRules sets rules to those of the node, with what it has learnt from the servers.
func (r *Redis) updateRules(rules *Rules) {
	word := rules.maxTTLWord
	if ms := millis(r.MaxTTL()); word != ms { // The old word is kept to save an allocation.
		word = ms
	}
	*rules = r.rules
	rules.maxTTLWord = word
	rules.Lag = time.Duration(r.lag.Load())
	rules.eviction = r.eviction.Load().(evictionState)
}

// admitRequest makes the request that starts a quarantine, if the node needs one.
func (r *Redis) admitRequest() Request {
	return Request{
		Op:         admit,
		TTL:        r.fleet.longestLock(),
		Quarantine: r.rules.MinQuarantine,
		Other:      r.admitFlag(),
		Value:      strconv.FormatInt(time.Now().UnixMilli(), 10),
	}
}

// admitFlag is mayAdmit as an argument of a script.
func (r *Redis) admitFlag() string {
	if r.mayAdmit() {
		return "1"
	}
	return ""
}

// admit checks that the node is fit to hold locks. It starts the quarantine of a node
// whose data is not the data that its epoch was made for (R9).
func (r *Redis) admit(ctx context.Context, c Conn) error {
	if r.target.Failover {
		lag, err := failoverLag(ctx, c)
		if err != nil {
			return err
		}
		r.lag.Store(int64(lag))
	}
	var rules Rules
	r.updateRules(&rules)
	answers, err := query(ctx, c, rules.command([]*call{{req: r.admitRequest()}}, true))
	if err != nil {
		return err
	}
	if reply, refused := noVote(answers[0], &r.rules, 0); refused {
		return reply.Err
	}
	reply, _ := readEpoch(nil, answers[0])
	r.learnFrom(reply)
	if reply.MaxTTL != 0 {
		r.wanted.Store(true) // the node belongs to a fleet now: if it loses its epoch, its data was deleted
	}
	return nil
}

// failoverLag is how far a replica may be behind when Sentinel promotes it. The
// quarantine is longer by that time. Then the last grants of the old master, which the
// new one may never have received, have expired. Without a limit on the lag, no
// quarantine is long enough.
func failoverLag(ctx context.Context, c Conn) (time.Duration, error) {
	answers, err := query(ctx, c, []any{"config", "get", "min-replicas-to-write"}, []any{"config", "get", "min-replicas-max-lag"})
	if err != nil {
		return 0, fmt.Errorf("behind Sentinel its settings are read, for which the user needs +config|get too: %w", err)
	}
	const hint = "set min-replicas-to-write to 1 or more and min-replicas-max-lag to a few seconds, on the master and its replicas"
	if setting(answers[0]) < 1 {
		return 0, fmt.Errorf("%w: behind Sentinel a master that is cut off goes on to grant locks: %s", ErrConfig, hint)
	}
	seconds := setting(answers[1])
	if seconds < 1 {
		return 0, fmt.Errorf("%w: behind Sentinel the lag of replicas is not bounded: %s", ErrConfig, hint)
	}
	return time.Duration(seconds)*time.Second + slack, nil
}

// setting reads the number from the answer of CONFIG GET, which has the name before it.
func setting(answer any) int {
	pair, _ := answer.([]any)
	if len(pair) != 2 {
		return 0
	}
	n, _ := strconv.Atoi(fmt.Sprint(pair[1]))
	return n
}

// slack is added to min-replicas-max-lag. A master takes writes for up to a second longer
// than that, and the clocks of a group may differ a little.
const slack = 2 * time.Second
