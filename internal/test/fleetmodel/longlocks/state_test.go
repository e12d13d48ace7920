package longlocks

import "fmt"

// All times are in units.
const (
	// short is the MaxTTL, the quarantine, and the limit of a round.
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

// A value is what a client locks with. Client c begins with value c.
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

// A node also has what clients and catch-ups know about it, so that nodes can change places.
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

	// restorable is the life of the record which says that the original value was replaced.
	restorable uint8

	// note is the life of the note of listed locks, and plainNote that of locks which are not listed.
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

// countDown takes one unit from a time, and reports whether that has ended it.
func countDown(left *uint8) bool {
	if *left == 0 {
		return false
	}
	*left--
	return *left == 0
}

// raise makes a time at least as long as least.
func raise(left *uint8, least uint8) { *left = max(*left, least) }
