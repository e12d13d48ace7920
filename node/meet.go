package node

import (
	"cmp"
	"context"
	"fmt"
	"strings"
)

// connect makes a connection, and checks the server at its other end. It starts the
// quarantine of a node whose data is new. w is the worker whose batch waits for that, if any.
func (r *Redis) connect(ctx context.Context, w *worker) (*link, error) {
	c := &link{Conn: r.client.Connect(), node: r, waits: w}
	defer func() { c.waits = nil }()
	if r.target.Cluster {
		return c, nil // many servers, and any of them answers
	}
	if err := r.meet(ctx, c); err != nil {
		_, c.faulty = explain(err)
		c.Close(false)
		return nil, err
	}
	return c, nil
}

// meet checks the identity of the server, and that it can do what locks need.
func (r *Redis) meet(ctx context.Context, c *link) error {
	probe := append([]any{"eval", commandsLua, 0}, r.rules.called()...)
	const required = 3 // Some proxies know no other sections of INFO.
	answers, err := queryOptional(ctx, c, required,
		[]any{"info", "server"}, []any{"info", "replication"}, probe, []any{"info", "memory"}, []any{"info", "stats"})
	if strings.Contains(fmt.Sprint(answers[0]), "_mode:sentinel") {
		return errSentinel
	}
	if answers[1] != nil && answers[2] == nil && noLua(err) {
		return fmt.Errorf("%w: the server runs no Lua scripts, which locks need: switch them on, or use Redis or Valkey (%v)", ErrConfig, err)
	}
	if err != nil {
		return err
	}
	r.met.Store(true)
	server, replication := fmt.Sprint(answers[0]), fmt.Sprint(answers[1])
	if role := infoField(replication, "role"); role != "master" {
		return ErrReplica
	}
	id := infoField(server, "run_id")
	if r.target.Pooled && strings.Contains(server, "_mode:cluster") {
		id = "" // any of its servers answers
	}
	if c.bound, err = r.peers.bind(id, r); err != nil {
		return err
	}
	c.server = id
	second := r.lookAgain(ctx, id) // meanwhile the rest is checked
	if missing, _ := answers[2].([]any); len(missing) > 0 {
		return lacks(missing)
	}
	if err := r.checkEviction(fmt.Sprint(answers[3]), fmt.Sprint(answers[4])); err != nil {
		return err
	}
	if r.rules.Guard {
		if !r.target.Pooled && strings.Contains(server, "_mode:cluster") { // epoch and counters are in different slots
			return fmt.Errorf("%w: %s", ErrConfig, ofCluster)
		}
		if err := identifies(replication); err != nil {
			return err
		}
		if err := r.admit(ctx, c); err != nil {
			return err
		}
	}
	return r.settleAt(ctx, c, second)
}

// noLua reports whether the server refused a script because it runs none.
func noLua(err error) bool {
	return err != nil && answered(err) && (strings.Contains(err.Error(), "nknown command") || strings.Contains(err.Error(), "disabled"))
}

// identifies returns an error if the server does not identify its data.
func identifies(replication string) error {
	if strings.Trim(infoField(replication, "master_replid"), "0") == "" {
		return fmt.Errorf("%w: the server has no master_replid, without which a restart that forgets locks goes unnoticed: use Redis or Valkey, or accept that a restart can give a lock to two clients (WithoutRestartGuard)", ErrConfig)
	}
	return nil
}

// CanGuard returns an error if the server lacks something for the restart guard. It
// changes nothing there. Check finds the same faults if the Rules have a Guard.
func (r *Redis) CanGuard(ctx context.Context) error {
	c := r.client.Connect()
	answers, err := query(ctx, c, []any{"info", "replication"}, []any{"eval", commandsLua, 0, "INFO"})
	c.Close(err == nil)
	if err != nil {
		return err
	}
	if missing, _ := answers[1].([]any); len(missing) > 0 {
		return lacks(missing)
	}
	return identifies(fmt.Sprint(answers[0]))
}

// called are the commands that scripts cannot do without. (Without PUBLISH or EXISTS,
// Lock polls. Without SCAN, Bootstrap fails and says so.)
func (rules *Rules) called() []any {
	names := []any{"GET", "SET", "DEL", "PTTL", "PEXPIRE", "TIME", "ZADD", "ZSCORE", "ZREM", "ZRANGEBYSCORE", "ZREVRANGE"}
	if rules.Guard {
		names = append(names, "INFO")
	}
	return names
}

func lacks(missing []any) error {
	if missing[len(missing)-1] == "INFO" {
		return fmt.Errorf("%w: scripts may not call INFO on this server (so it is on Redis Enterprise and services built on it), without which a restart that forgets locks goes unnoticed: use masters that allow it, or accept that a restart can give a lock to two clients (WithoutRestartGuard)", ErrConfig)
	}
	return fmt.Errorf("%w: scripts cannot call %s on this server (renamed, or not a Redis): locks need it", ErrConfig, strings.Trim(fmt.Sprint(missing), "[]"))
}

// query sends commands, each of which must succeed.
func query(ctx context.Context, c Conn, commands ...[]any) ([]any, error) {
	return queryOptional(ctx, c, len(commands), commands...)
}

// queryOptional is query, but only the first commands are required to succeed. The answer to
// a later one is nil if the server has refused it.
func queryOptional(ctx context.Context, c Conn, required int, commands ...[]any) ([]any, error) {
	results, answers := make([]Result, len(commands)), make([]any, len(commands))
	err := c.Do(ctx, commands, results)
	for i, res := range results {
		answers[i] = res.Value
		switch {
		case i >= required && res.replied():
		case res.Err != nil:
			return answers, res.Err
		case res.Value == nil:
			return answers, cmp.Or(err, errNoReply)
		}
	}
	return answers, nil
}

// connecting limits the time for making a connection. To a distant node this takes
// several round trips, each of which may take a node timeout.
func (r *Redis) connecting(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, 8*r.timeout)
}

func infoField(info, name string) string {
	for line := range strings.Lines(info) {
		if value, ok := strings.CutPrefix(line, name+":"); ok {
			return strings.TrimSpace(value)
		}
	}
	return ""
}
