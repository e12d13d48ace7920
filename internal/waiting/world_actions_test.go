package waiting

import (
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/node"
)

// play carries out actions, which testdata/README.md explains. It returns the first broken promise.
func (w *world) play(actions string) error {
	return attempt(func() {
		for action := range strings.SplitSeq(actions, ",") {
			w.act(strings.Fields(action))
		}
	})
}

// attempt turns a violation or another panic into an error.
func attempt(do func()) (err error) {
	defer func() {
		switch cause := recover().(type) {
		case nil:
		case violation:
			err = fmt.Errorf("%s", cause)
		default:
			err = fmt.Errorf("panic: %v\n%s", cause, debug.Stack())
		}
	}()
	do()
	return nil
}

func (w *world) act(words []string) {
	switch words[0] {
	case "show", "hide":
		for _, what := range words[1:] {
			w.log.shown[what] = words[0] == "show"
		}
	case "nodes":
		w.noteNodes(parseTopic(words[1]))
	case "clock":
		for _, i := range parseNodes(words[1:2]) {
			w.skews[i] += duration(words[2])
		}
	default:
		if len(words) == 1 {
			w.run(duration(words[0]))
			return
		}
		for _, name := range expand(words[0]) {
			w.actAs(name, words[1], words[2:])
		}
	}
}

// expand turns "b1-3" into b1, b2 and b3.
func expand(name string) (names []string) {
	from, to, isRange := strings.Cut(name[1:], "-")
	if !isRange {
		return []string{name}
	}
	for n := number(from); n <= number(to); n++ {
		names = append(names, fmt.Sprint(name[:1], n))
	}
	return names
}

func (w *world) actAs(name, verb string, args []string) {
	switch verb {
	case "holds":
		w.newCaller(name, args).holdAtOnce()
	case "waits", "pushes":
		w.newCaller(name, args).begin(verb == "pushes")
	case "unlocks":
		w.caller(name).unlock(newSuffix)
	case "unlocks-as-older-client":
		w.caller(name).unlock(olderClient)
	case "releases":
		w.caller(name).unlock(plainly)
	case "quits":
		if c := w.caller(name); c.waits() {
			c.giveUp()
		}
	case "why":
		w.noteObstacle(w.caller(name))
	case "listens":
		w.say(name, "hears soon: %t", w.caller(name).HearsSoon())
	case "closes":
		w.locker(name).close()
	case "stalls":
		w.caller(name).goroutine.last = w.now.Add(duration(args[0]))
		w.judge.disturbed(delays)
	case "busy":
		w.locker(name).gate.last = w.now.Add(duration(args[0]))
		w.judge.disturbed(delays)
	case "idle":
		w.say(name, "is idle: %t", w.locker(name).machine.Idle())
	case "seizes", "stands":
		w.actAsStranger(name, verb, args)
	default:
		w.changeLinks(w.locker(name), verb, args)
	}
}

// actAsStranger is for a client that takes a key or a place, and then does nothing more.
func (w *world) actAsStranger(name, verb string, args []string) {
	topic, d := parseTopic(args[0]), duration(args[1])
	w.judge.strangerStays(d)
	value := lockerID(name) + w.unique(node.StemLength+node.SuffixLength-node.LockerID)
	for _, i := range parseNodes(args[2:]) {
		if verb == "seizes" {
			for _, key := range parseSlots(topic, args[2:]) {
				w.servers[i].Put(key, value, d)
			}
		} else {
			w.answer(i, node.Request{Op: node.Enter, Key: topic.Key, Value: value, TTL: ttl, Token: uint64(w.now.UnixMicro()), Live: d})
		}
	}
}

func (w *world) changeLinks(l *locker, verb string, args []string) {
	var d time.Duration
	if slices.Contains([]string{"takes", "lags", "jams", "quarantined"}, verb) {
		d = duration(args[0])
		args = args[1:]
	}
	for _, i := range parseNodes(args) {
		switch k := l.links[i]; verb {
		case "takes":
			k.distance = d
			w.judge.disturbed(delays)
		case "lags":
			k.lag = d
			w.judge.disturbed(loses)
		case "deaf":
			k.deaf = true
			w.judge.disturbed(loses)
		case "cut":
			k.cut = true
			w.judge.disturbed(cutsOff)
		case "broken":
			k.broken = true
		case "refuses":
			k.refuses = true
		case "jams":
			k.replies.last = w.now.Add(d)
		case "quarantined":
			k.votesFrom = w.now.Add(d)
			w.judge.disturbed(loses)
		case "well":
			k.mend()
		default:
			w.fail("%q is no action", verb)
		}
	}
}

func (w *world) caller(name string) *caller {
	return w.callers[slices.IndexFunc(w.callers, func(c *caller) bool { return c.name == name })]
}

// newCaller reads topics such as "x", "x+y" or "p/3", and then options.
func (w *world) newCaller(name string, args []string) *caller {
	c := &caller{w: w, name: name, locker: w.locker(name[:1]), Call: Call{Size: 1, TTL: ttl, Came: w.now}}
	for topic := range strings.SplitSeq(args[0], "+") {
		c.Topics = append(c.Topics, parseTopic(topic))
	}
	for _, option := range args[1:] {
		switch key, value, _ := strings.Cut(option, "="); key {
		case "Fair":
			c.Fair = true
		case "shared":
			c.Kind = Reader
		case "size":
			c.Size = int(number(value))
		case "TTL":
			c.TTL = duration(value)
		case "text":
			c.text = ":" + value
		case "hold":
			c.hold = duration(value)
		case "wait":
			c.Deadline = w.now.Add(duration(value))
		case "ago":
			c.Came = w.now.Add(-duration(value))
		default:
			w.fail("%q is no option", option)
		}
	}
	if len(c.Topics) > 1 || c.Size > 1 {
		c.Kind = Set
	}
	w.callers = append(w.callers, c)
	return c
}

// holdAtOnce gives a call its name or the lowest free slot on all nodes, for an hour.
func (c *caller) holdAtOnce() {
	w, topic := c.w, c.Topics[0]
	key := topic.Key
	if topic.Slots > 0 {
		key = c.lowestSlots(topic)[0]
	}
	e := node.Entry{Key: key, Value: c.newValue()}
	for i := range nodes {
		c.token = w.answer(i, node.Request{Op: node.Acquire, Key: e.Key, Value: e.Value, TTL: time.Hour}).Token
	}
	c.entries = []node.Entry{e}
	c.until = w.now.Add(time.Hour)
	c.locker.sees(c.token)
	c.locker.claims[e.Value] = new([nodes]string)
	w.judge.won(c)
	c.phase = holding
}

func parseTopic(word string) Topic {
	name, slots, isSemaphore := strings.Cut(word, "/")
	if !isSemaphore {
		return Topic{Key: name}
	}
	return Topic{Key: "{" + name + "}:permit", Slots: int(number(slots))}
}

// parseNodes reads a word such as "13". Without a word it returns all nodes.
func parseNodes(words []string) (indexes []int) {
	for _, digit := range slices.Concat(words, []string{"123"})[0] {
		indexes = append(indexes, int(digit-'1'))
	}
	return indexes
}

// parseSlots returns the keys for a word such as "0-149" that follows the nodes. Without it, it returns the first key.
func parseSlots(topic Topic, words []string) []string {
	if len(words) < 2 {
		return keysOf(topic)[:1]
	}
	from, to, _ := strings.Cut(words[1], "-")
	return keysOf(topic)[number(from) : number(to)+1]
}

func duration(word string) time.Duration {
	d, err := time.ParseDuration(word)
	if err != nil {
		panic(violation(err.Error()))
	}
	return d
}
