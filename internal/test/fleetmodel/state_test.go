package fleetmodel

// world is what does not change in a case.
type world struct {
	nodes    int   // that vote at first; others that a client lists are empty
	m, least uint8 // MaxTTL at first, and the shortest quarantine
	clients  []spec
	writes   []uint8 // by the command: any, on any node, at any time, which covers all runs and interruptions
	losses   []loss  // what a restart may do
	all      bool    // so many may restart that no majority votes
	cut      bool    // a settle may miss nodes that run
	overlap  bool    // two settles may be under way
	draft    draft
}

// spec is the settings of a client. Sets of nodes are strings, such as "ABD".
type spec struct {
	name        string
	ttl         uint8
	renews      []uint8 // the TTLs that it may extend for
	old         bool    // of a release in which MaxTTL is a setting, here equal to ttl
	list, after string  // its nodes, if not the first ones; and those that are off before it starts
}

// draft is a rule that is left out, to show that it is needed.
type draft int

const (
	noLearning draft = iota + 1
	noAcquireLimit
	noRenewalLimit
	noLongerOnSettle
	noLongerOnLowering
	noProlonging
	noRenewalCheck
)

const maxTTL = 3

type state struct {
	nodes [5]node
	actors
}

type actors struct {
	clients [3]client
	settles [2]settle
}

// node has all that is known of it, even by others. So nodes can change places.
type node struct {
	wiring
	phase         phase
	key, left     uint8 // the client, from 1, and for how long
	m, age, wait  uint8 // m is 0 without an epoch
	longer, saved ttls  // saved is longer before the last renewal
	target        uint8 // bits: the settles that are for this node
}

// wiring is what a restart does not touch.
type wiring struct {
	listed, awaited uint8 // bits: the clients that use it, and that start only when it is off
	acked, unread   uint8 // bits: the clients whose round it counts in, the settles that have yet to read it
}

type phase uint8

const (
	empty phase = iota // no epoch
	stale              // the epoch of other data
	quarantined
	voting
	off
)

type client struct {
	left       uint8 // of its validity; it holds the lock while this is not 0
	ttl, round uint8 // what the round under way asks for, and its age
}

type settle struct {
	active        bool
	age           uint8 // of the node, before the others were read
	heard, voters uint8
	voting, rest  struct{ m, bound uint8 } // the largest that were read
}

// walk makes the states that can follow one.
type walk struct {
	world
	from, to state
	visit    func(Step, *state)
}

func (w *walk) step(what string, c, i int, change func(s *state)) {
	w.to = w.from
	change(&w.to)
	w.visit(Step{what, c, i}, &w.to)
}

func (w *world) majority() uint8 { return uint8(w.nodes/2 + 1) }

func (s *state) count(is func(i int, n *node) bool) (sum uint8) {
	for i := range s.nodes {
		if is(i, &s.nodes[i]) {
			sum++
		}
	}
	return sum
}

func (n *node) bound() uint8 { return max(n.m, n.longer[0]) }

// ttls is a set of TTLs that expire: the largest that counts now, in one unit, and so on.
type ttls [maxTTL]uint8

func (l *ttls) put(ttl uint8) {
	for in := range ttl {
		l[in] = max(l[in], ttl)
	}
}

func (l *ttls) tick() { *l = ttls{l[1], l[2]} }
