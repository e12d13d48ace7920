package longlocks

import "fmt"

// All times are in units.
const (
	// short is the MaxTTL, the quarantine, and the time limit of a round.
	short = 2

	// long outlasts two quarantines in a row.
	long = 5

	// voting is the age of a node that votes.
	voting = 255
)

const (
	maxNodes    = 5
	maxClients  = 3
	maxCatchUps = 2
)

// A value identifies a holder in the lock's key. Client c begins with value c.
type value uint8

const (
	// original is the value of the first client, which Resume or Downgrade may replace by successor.
	original  value = 0
	successor value = maxClients
)

// times has the time that each value has left, or 0.
type times [successor + 1]uint8

type state struct {
	nodes [maxNodes]node
	actors
}

type actors struct {
	clients  [maxClients]client
	catchUps [maxCatchUps]catchUp
}

// A node also holds what clients and catch-ups know about it, so that nodes are interchangeable when states are hashed.
type node struct {
	data

	// age is the time since the restart, or voting.
	age     uint8
	durable bool

	// countedBy says in which clients' rounds the node has voted.
	countedBy [maxClients]bool

	// unreadBy says which catch-ups have yet to read the node.
	unreadBy [maxCatchUps]bool

	// targetOf says which catch-ups are for the node.
	targetOf [maxCatchUps]bool
}

// data is what a restart may lose.
type data struct {
	// key has one writer, or any number of readers, or the values in a barrier.
	key     times
	barrier bool
	list    times

	// tombstones says which listed values were released here. They never expire, which is the worst case for safety.
	tombstones [len(times{})]bool

	// restorable is the remaining TTL of the record that allows a failed Resume to restore the original value.
	restorable uint8

	// note and plainNote are the remaining TTLs of the notes for listed and unlisted locks.
	note, plainNote uint8
}

func (n *node) votes() bool { return n.age == voting }

func (n *node) String() string {
	return fmt.Sprintf("key %v, barrier %t, list %v", n.key, n.barrier, n.list)
}

func (d *data) isFree() bool { return d.key == times{} }

func (d *data) isListed(v value) bool { return d.list[v] > 0 }

// holds reports whether v has the key, as a writer or a reader.
func (d *data) holds(v value) bool { return d.key[v] > 0 && !d.barrier }

// remove takes v out of the key. A barrier ends with its last value.
func (d *data) remove(v value) {
	d.key[v] = 0
	d.barrier = d.barrier && !d.isFree()
}

func (d *data) tick() {
	for v := range d.key {
		if countDown(&d.key[v]) {
			d.remove(value(v))
		}
		countDown(&d.list[v])
	}
	countDown(&d.restorable)
	countDown(&d.note)
	countDown(&d.plainNote)
}

// countDown subtracts one unit from a remaining time, and reports whether it has just expired.
func countDown(left *uint8) bool {
	if *left == 0 {
		return false
	}
	*left--
	return *left == 0
}

// raise increases *left to at least minimum.
func raise(left *uint8, minimum uint8) { *left = max(*left, minimum) }
