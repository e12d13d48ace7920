package waiting

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/node"
)

// Kind is what a call wants of its topics.
type Kind int

const (
	// Single wants one name or one permit for itself. Only this kind is handed keys.
	Single Kind = iota
	// Reader wants to share a name.
	Reader
	// Set wants several names, or several permits, all at once.
	Set
)

// Call is one call that waits. Its owner sets the exported fields before Arrive.
type Call struct {
	Kind   Kind
	Topics []Topic
	// Values has a new value of a lock for each topic.
	Values []string
	// Size is how many slots the call needs of each topic.
	Size int
	Fair bool
	TTL  time.Duration
	// Came is when the call began. Its ticket follows from that.
	Came time.Time
	// Deadline is when the call gives up, or zero if that is not known.
	Deadline time.Time
	// Owner is for the owner, to find the receiver of a Wakeup.
	Owner any

	state    callState
	arrival  int    // orders calls that came at the same time
	ticket   uint64 // 0 until the clocks of the nodes are known
	places   []*place
	informed bool // whether it has had its Blocked

	reservation time.Duration // how long the next reservation of a set lasts
	timer       timer         // ends the reservation of a set, or its pause
}

func (c *Call) lapsedBy(now time.Time) bool { return !c.Deadline.IsZero() && !now.Before(c.Deadline) }

type callState int

const (
	queued     callState = iota // It waits for its turn or for a grant.
	attempting                  // It was woken, and has not reported yet.
	reserving                   // It is a set that keeps others from something free.
	yielding                    // It is a set that has withdrawn the places that kept others waiting.
	departed                    // It does not wait any more.
)

func (s callState) String() string {
	return [...]string{"queued", "attempting", "reserving", "yielding", "departed"}[s]
}

// nextStates says which state may follow which.
var nextStates = [...][]callState{
	queued:     {attempting, reserving, departed},
	attempting: {queued, reserving, departed},
	reserving:  {attempting, queued, yielding, departed},
	yielding:   {queued, departed},
	departed:   {},
}

func (c *Call) become(next callState) {
	if !slices.Contains(nextStates[c.state], next) {
		panic(fmt.Sprintf("waiting: a call that is %v cannot become %v", c.state, next))
	}
	c.state = next
}

// Reason is why a call is woken.
type Reason int

const (
	// Blocked only says that the call now has an Obstacle.
	Blocked Reason = iota
	// Turn tells the call to make a round, and then to report Lost or Depart.
	Turn
	// Handed gives the call a Grant, which is now its to keep or to release. It then reports Lost
	// or Depart.
	Handed
	// Unsupported says that the nodes will never answer a poll. The call must Depart, and poll.
	Unsupported
	// Unanswered says that no poll has succeeded yet, although several were made. The call must Depart,
	// and make a round before it arrives again: nodes of another make may grant, but know no polls.
	Unanswered
)

// Wakeup is a message to a call.
type Wakeup struct {
	Call   *Call
	Reason Reason
	Slot   int    // the slot to ask for, in the Turn of a Single
	Grant  *Grant // if the Reason is Handed
}

// Obstacle is why a call has to wait.
type Obstacle int

const (
	// NotKnown means that no poll has shown it yet.
	NotKnown Obstacle = iota
	// Taken means that others hold what it wants.
	Taken
	// OthersFirst means that something is free, but is left to earlier waiters.
	OthersFirst
	// NoQuorum means that too few nodes vote.
	NoQuorum
)

// Obstacle says why a call waits, and gives the replies to the poll that shows it, by node.
func (c *Call) Obstacle() (Obstacle, []node.Reply) {
	for _, p := range c.places {
		if obstacle := p.obstacle(); obstacle != NotKnown {
			return obstacle, slices.Clone(p.agent.decided.replies)
		}
	}
	return NotKnown, nil
}

// HearsSoon reports whether a poll is under way that will wake the call, if only to say why it waits.
func (c *Call) HearsSoon() bool {
	return !c.informed && slices.ContainsFunc(c.places, func(p *place) bool {
		return p.inLine() && !p.polled && p.agent.pollState == sent && p.agent.begun > p.pollsBefore
	})
}

func (p *place) obstacle() Obstacle {
	a := p.agent
	switch {
	case a.state == cutOff:
		return NoQuorum
	case a.state == joining || p.call.state == attempting:
		return NotKnown
	case p.prospect == canTake:
		return NotKnown // Its set waits for another topic.
	case !p.polled && !a.firstIsBlocked():
		return NotKnown
	case a.anyFree:
		return OthersFirst
	}
	return Taken
}

// inform wakes the call of a place when it first has an obstacle.
func (a *agent) inform(p *place) {
	c := p.call
	if !c.informed && p.inLine() && p.obstacle() != NotKnown {
		c.informed = true
		a.m.wake(Wakeup{Call: c, Reason: Blocked})
	}
}
