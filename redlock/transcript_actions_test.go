package redlock_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

// caller is the key of the call that a context was made for.
type caller struct{}

// action is the words of an action after its verb.
type action struct {
	who, verb string
	nodes     []int // a word of digits; nil for all
	times     [2]time.Duration
	words     map[string]string // all others, with what follows their "="
}

func parse(who string, words []string) action {
	a, times := action{who: who, verb: words[0], words: map[string]string{}}, 0
	for _, word := range words[1:] {
		if strings.Trim(word, "12345") == "" {
			for _, digit := range word {
				a.nodes = append(a.nodes, int(digit-'1'))
			}
		} else if d, err := time.ParseDuration(word); err == nil {
			a.times[times], times = d, times+1
		} else {
			name, value, _ := strings.Cut(word, "=")
			a.words[name] = value
		}
	}
	return a
}

func (a action) time(word string) time.Duration {
	d, _ := time.ParseDuration(a.words[word])
	return d
}

func (a action) has(word string) bool {
	_, has := a.words[word]
	return has
}

// chosen returns the options that an action names.
func chosen[T any](a action, all map[string]T) (opts []T) {
	for word, opt := range all {
		if a.has(word) {
			opts = append(opts, opt)
		}
	}
	return opts
}

// do does an action.
func (s *stage) do(words []string) {
	d, err := time.ParseDuration(words[0])
	switch {
	case words[0] == "-":
	case err == nil:
		time.Sleep(d)
	case s.fleet == nil:
		s.set(words[0], parse("", words[1:]))
	case words[0] == "in":
		d, _ = time.ParseDuration(words[1])
		time.AfterFunc(d, func() { s.do(words[2:]) })
	case len(words[0]) == 1 || words[0][1] <= '9':
		s.act(s.locker(words[0]), parse(words[0], words[1:]))
	default:
		s.happen(parse("", words))
	}
}

// set makes the nodes of a scene: "5 models" or "3 servers", and the options of its Lockers.
func (s *stage) set(n string, a action) {
	retry := every(cmp.Or(a.time("WithRetry"), 10*ms))
	if a.words["WithRetry"] == "growing" {
		retry = WithRetry(func(attempt int) time.Duration { return time.Duration(attempt) * 100 * ms })
	}
	drift, _ := strconv.ParseFloat(a.words["WithDrift"], 64)
	s.opts = append(chosen(a, map[string]Option{
		"WithTTL": WithTTL(a.time("WithTTL")), "WithMaxTTL": WithMaxTTL(a.time("WithMaxTTL")), "WithDrift": WithDrift(drift),
		"WithNodeTimeout": WithNodeTimeout(a.time("WithNodeTimeout")), "WithEarlyUnlock": WithEarlyUnlock(),
		"WithRevocation": WithRevocation(), "WithoutFencing": WithoutFencing(), "WithoutRestartGuard": WithoutRestartGuard(),
	}), retry)
	s.fleet, s.tokens = setup{n: int(n[0] - '0'), scripts: a.verb == "servers"}.build(s.t).fleet, map[string]uint64{}
	s.ctx, s.cancel = context.WithCancel(background)
}

func keepsPlace(look sent) bool {
	return slices.ContainsFunc(look.QueueEntries, func(p node.QueueEntry) bool { return p.Live > 0 })
}

// happen is an action of no client.
func (s *stage) happen(a action) {
	switch a.verb {
	case "at":
		s.at(a.times[0])
	case "start":
		s.start()
	case "show":
		s.mu.Lock()
		defer s.mu.Unlock()
		s.shown = slices.Collect(maps.Keys(a.words))
	case "keys":
		s.note("4", "", "keys: "+s.keys(a))
	case "clean":
		s.clean()
	case "seize":
		for _, server := range pick(s.servers, a.nodes) {
			server.put("x", cmp.Or(a.words["by"], stranger), a.times[0])
		}
	case "delete":
		s.del(cmp.Or(a.words["key"], "x"), a.nodes...)
	default:
		s.strike(a)
	}
}

// strike changes nodes.
func (s *stage) strike(a action) {
	for _, i := range pick([]int{0, 1, 2, 3, 4}[:len(s.servers)], a.nodes) {
		switch a.verb {
		case "outrun":
			s.masters[i].outrun(a.times[0])
		case "wipe":
			s.masters[i].wipe(a.times[0], true)
		case "distance":
			s.embedded.Node(i).Delay(a.times[0])
		default:
			n := s.embedded.Node(i)
			map[string]func(){"cut": n.Cut, "mend": n.Mend, "kill": n.Kill, "restart": func() { s.ok(n.Restart()) }}[a.verb]()
		}
	}
}

// keys says who has x on each node, and if that is wanted, until when, or the counter and the floor.
func (s *stage) keys(a action) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	owners, all := map[string]string{"": "-", stranger: "stranger", node.ReadersHold: "readers"}, []string{}
	for who, k := range s.handles {
		owners[k.Value()] = min(cmp.Or(owners[k.Value()], who), who)
	}
	for i, server := range s.servers {
		value, _ := server.get("x")
		text := cmp.Or(owners[value], "other")
		if a.has("expiry") && value != "" {
			text += fmt.Sprint(" until ", s.expiry(i))
		}
		if a.has("tokens") {
			counter, floor := s.masters[i].tokens()
			text += fmt.Sprintf(" (counter %s, floor %s)", s.token(counter), s.token(floor))
		}
		all = append(all, text)
	}
	return strings.Join(all, ", ")
}

// act is a change of the links of a client, or a call.
func (s *stage) act(c *client, a action) {
	d := a.times[0]
	change := map[string]strike{
		"well": well, "dead": dead, "hung": hung, "deaf": deaf, "mute": mute, "overdue": overdue, "overtaken": overtaken,
		"faulty": faulty(errors.New("LOADING")), "broken": broken(errors.New("WRONGPASS")), "takes": takes(d, a.times[1]),
		"stalls": stalls(d), "unfenced": loses(node.Fence, lostRequest),
		"ungranted": ignores(node.Granted), "unfreed": ignores(node.Free), "unwanted": ignores(node.Waits),
		"told":   posts(func(_ node.Message, deliver func()) { time.AfterFunc(d, deliver) }),
		"halts":  func(w *weather) { w.halt = d },
		"unsent": func(w *weather) { w.unsent = d },
		"lags":   func(w *weather) { w.lag = d },
		"waits":  func(w *weather) { w.timeout = d },
		"sleeps": func(w *weather) { w.slept += d },
		"reads":  func(w *weather) { w.ahead = d },
	}[a.verb]
	switch {
	case change != nil:
		c.set(change, a.nodes...)
	case a.verb == "hurries":
		c.Saw(uint64(time.Now().Add(d).UnixMicro()))
	case a.verb == "timerless":
		StopTimer(s.handle(a.who))
	case a.verb == "outlived":
		s.outlived(s.handle(a.who))
	case a.verb == "exits":
		c.set(hung)
		for _, n := range c.links {
			n.redis.Close()
		}
	case a.verb == "repeats":
		all := c.requests(func(r sent) bool { return a.has(r.Op.String()) && (r.Op != node.Poll || keepsPlace(r)) }, 0)
		for _, n := range pick(c.links, a.nodes) {
			n.to.Send(*all[len(all)-1].Request, func(node.Reply) {})
		}
	case a.verb == "holds":
		a.verb = "TryLock"
		s.ok(errOf(s.call(c, s.ctx, a)))
		time.Sleep(20 * ms)
		s.start()
	case a.has("&"):
		go s.report(c, a, "3"+a.who+a.verb)
		synctest.Wait()
	default:
		s.report(c, a, "4")
	}
}

// report makes a call, and notes its result.
func (s *stage) report(c *client, a action, order string) {
	ctx := s.ctx
	if a.has("within") {
		ctx = s.handle(a.words["within"]).Context()
	} else if a.has("deadline") {
		ctx = s.ending(a.time("deadline"))
	} else if a.has("cancel") {
		ctx = cancelled(a.time("cancel"))
	}
	text, err := s.call(c, context.WithValue(ctx, caller{}, a.verb), a)
	if err != nil || text == "" {
		text = strings.TrimSuffix(result(err)+"; "+text, "; ")
	}
	s.note(order, a.who, a.verb+": "+text)
}

func (s *stage) handle(who string) *Lock {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.handles[who]
}

// call makes a call of the API, and returns what it has given beside its error.
func (s *stage) call(c *client, ctx context.Context, a action) (string, error) {
	k, name := s.handle(a.who), cmp.Or(a.words["name"], "x")
	permits, _ := strconv.Atoi(cmp.Or(a.words["of"], "1"))
	if take := map[string]way{
		"Lock": on(name, (*Locker).Lock), "TryLock": on(name, (*Locker).TryLock), "Acquire": acquiring(permits),
		"RLock": on(name, (*Locker).RLock), "TryRLock": on(name, (*Locker).TryRLock), "TryAcquire": tryAcquiring(permits),
		"Resume": resuming(cmp.Or(s.handle(a.words["from"]).Value(), "wrong")),
	}[a.verb]; take != nil {
		k, err := take(c, ctx, chosen(a, map[string]LockOption{
			"Lease": Lease(a.time("Lease")), "TTL": TTL(a.time("TTL")), "MaxHold": MaxHold(a.time("MaxHold")), "Wait": Wait(a.time("Wait")),
			"MinHold": MinHold(a.time("MinHold")), "Fair": Fair(), "Reentrant": Reentrant(), "Meta": Meta(a.words["Meta"]),
		})...)
		if err == nil {
			s.keep(a, k)
		}
		return s.held(k), err
	}
	var err error
	switch a.verb {
	case "Extend":
		err = k.Extend(ctx)
	case "ExtendFor":
		err = k.ExtendFor(ctx, a.times[0])
	case "Downgrade":
		err = k.Downgrade(ctx)
	case "Unlock":
		err = k.Unlock(ctx)
	case "SetMinHold":
		k.SetMinHold(a.times[0])
	case "Detach":
		_, err = k.Detach()
	case "Reason":
		err = k.Reason()
		s.that(errors.Is(err, context.Cause(k.Context())), "Reason is %v, the Context says %v", err, context.Cause(k.Context()))
	case "Until":
		return round(k.Until().Sub(s.began)).String(), nil
	case "Released":
		free, err := k.Released(ctx)
		return fmt.Sprint(free), err
	case "Inspect":
		state, err := c.Inspect(ctx, name)
		return s.state(state), err
	case "ForceUnlock":
		return "", c.ForceUnlock(ctx, name)
	case "Close":
		return "", c.Close()
	default:
		s.Fatalf("what is %q?", a.verb)
	}
	return s.held(k), err
}

// keep notes a new lock, and when it is lost. Its token must be above that of the last writer.
func (s *stage) keep(a action, k *Lock) {
	s.must(k, nil)
	context.AfterFunc(k.Context(), func() {
		if s.ended(k, context.Cause(k.Context())); k.Err() == ErrLost {
			s.note("3"+a.who, a.who, "lost: "+result(k.Reason()))
		}
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.handles[a.who] = k; !a.has("Reentrant") && k.Token() > 0 && !strings.HasSuffix(a.verb, "Acquire") {
		s.that(k.Token() > s.tokens[k.Name()], "%s has the token %d after %d", a.who, k.Token(), s.tokens[k.Name()])
		if !node.Reader(k.Value()) {
			s.tokens[k.Name()] = k.Token()
		}
	}
}

// held describes a lock while it is held.
func (s *stage) held(k *Lock) string {
	if k.Err() != nil {
		return ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	text := map[bool]string{false: "held until ", true: "shared until "}[node.Reader(k.Value())] + round(k.Until().Sub(s.began)).String()
	if slices.Contains(s.shown, "tokens") {
		text += ", token " + s.token(k.Token())
	}
	return text
}

// state is the text of a State. A value is named by the client that has it.
func (s *stage) state(state State) string {
	text := fmt.Sprintf("%+v", state)
	s.mu.Lock()
	defer s.mu.Unlock()
	for who, k := range s.handles {
		text = strings.ReplaceAll(text, k.Value(), who)
	}
	return strings.NewReplacer(" Err:<nil>", "", "Node:", "", " Value: ", " ").Replace(text)
}
