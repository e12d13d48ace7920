package fleetmodel

// config holds the parameters of one test case.
type config struct {
	// nodes is the number of nodes that vote initially. Any other node in a client's list starts empty.
	nodes int
	// maxTTL is the initial MaxTTL.
	maxTTL        uint8
	minQuarantine uint8
	clients       []clientConfig
	// maxTTLChanges are the values that an operator may set on any node at any time. This covers every sequence of
	// complete and interrupted changes.
	maxTTLChanges []uint8
	// losses are the possible effects of a restart.
	losses []loss
	// majorityRestarts lets so many nodes restart that no majority votes.
	majorityRestarts bool
	// unreachableNodes lets a catch-up miss nodes that are running.
	unreachableNodes bool
	// concurrentCatchUps allows two catch-ups at a time.
	concurrentCatchUps bool
	mutation           mutation
}

// clientConfig holds the settings of a client. A set of nodes is a string with one letter per node, such as "ABD".
type clientConfig struct {
	name string
	ttl  uint8
	// renewalTTLs are the TTLs with which the client may extend its lock.
	renewalTTLs []uint8
	// nodes is the client's node list, or "" for the initial nodes.
	nodes string
	// afterRemovalOf lists the nodes that must be removed before the client starts.
	afterRemovalOf string
}

// A mutation removes one rule from the model, to show that the rule is necessary.
type mutation int

const (
	ignorePeerMaxTTL mutation = iota + 1
	noAcquireLimit
	noRenewalLimit
	catchUpForgetsFormerTTL
	loweringForgetsFormerTTL
	renewalForgetsFormerTTL
	noRenewalCheck
)

const largestTTL = 3

type state struct {
	nodes [5]node
	actors
}

type actors struct {
	clients  [3]client
	catchUps [2]catchUp
}

// node also holds what clients and catch-ups know about the node, so that Hash can treat nodes as interchangeable.
type node struct {
	clientView
	phase         phase
	owner         uint8        // 1 + the index of the client that has the key, or 0
	keyTTL        uint8        // the time until the key expires
	maxTTL        uint8        // 0 without an epoch
	age           uint8        // the time spent in quarantine
	quarantine    uint8        // the length of the quarantine
	formerTTLs    expiringTTLs // TTLs from before MaxTTL was lowered, which locks may still have
	persistedTTLs expiringTTLs // formerTTLs before the last renewal
	targetOf      uint8        // bit mask of the catch-ups for this node
}

// clientView is the state that clients keep about a node, which a restart does not affect. Each field is a bit mask.
type clientView struct {
	usedBy           uint8 // the clients that use the node
	removalAwaitedBy uint8 // the clients that start only after the node is removed
	countedBy        uint8 // the clients whose current round has the node's vote
	unreadBy         uint8 // the catch-ups that have yet to read the node
}

type phase uint8

const (
	empty phase = iota // no epoch
	stale              // an epoch from before the restart
	quarantined
	voting
	removed
)

type client struct {
	validity           uint8 // the remaining time for which the client holds the lock
	roundTTL, roundAge uint8 // the requested TTL and the age of the current round
}

type catchUp struct {
	active            bool
	age               uint8 // the target's age before its peers were read
	replies, voters   uint8
	voting, nonVoting struct{ maxTTL, longestTTL uint8 } // the largest values read from each kind of peer
}

// fleet is the Model. It generates the successors of the state from.
type fleet struct {
	config
	from, to state
	visit    func(Step, *state)
}

func (f *fleet) step(action string, c, i int, change func(s *state)) {
	f.to = f.from
	change(&f.to)
	f.visit(Step{action, c, i}, &f.to)
}

func (cfg *config) majority() uint8 { return uint8(cfg.nodes/2 + 1) }

func (s *state) count(matches func(i int, n *node) bool) (sum uint8) {
	for i := range s.nodes {
		if matches(i, &s.nodes[i]) {
			sum++
		}
	}
	return sum
}

// longestTTL returns the longest TTL that a lock on the node may have.
func (n *node) longestTTL() uint8 { return max(n.maxTTL, n.formerTTLs[0]) }

// expiringTTLs is a set of TTLs that expire. Element i is the largest TTL that is still in effect i units from now.
type expiringTTLs [largestTTL]uint8

func (l *expiringTTLs) put(ttl uint8) {
	for i := range ttl {
		l[i] = max(l[i], ttl)
	}
}

func (l *expiringTTLs) tick() { *l = expiringTTLs{l[1], l[2]} }
