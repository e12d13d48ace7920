package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/node"
)

// sight is what doctor sees of one node. Where the user may not look, or the
// server does not know the question, a field stays empty.
type sight struct {
	Node      string     `json:"node"`
	State     nodeStatus `json:"state"`
	Reachable bool       `json:"reachable"`
	Server    string     `json:"server,omitempty"` // Redis or Valkey
	Version   string     `json:"version,omitempty"`
	Mode      string     `json:"mode,omitempty"`
	TLS       bool       `json:"tls"`
	User      string     `json:"user,omitempty"`
	Role      string     `json:"role,omitempty"`
	Replicas  int        `json:"replicas"`
	RunID     string     `json:"run_id,omitempty"`
	Identity  string     `json:"identity,omitempty"` // master_replid

	RTT         millis `json:"rtt_ms"`
	ClockOffset millis `json:"clock_offset_ms"` // of the node against this machine
	ClockError  millis `json:"clock_error_ms"`  // of the offset, up or down

	Epoch *epochSight `json:"epoch,omitempty"`
	Disk  diskSight   `json:"persistence"`

	MaxMemory  int64  `json:"maxmemory"`
	UsedMemory int64  `json:"used_memory"`
	Eviction   string `json:"maxmemory_policy,omitempty"`
	// EvictedKeys is nil if the node hides that counter.
	EvictedKeys *int64 `json:"evicted_keys,omitempty"`

	Missing []string `json:"missing_permissions,omitempty"`

	network  string
	password bool
	failed   error   // of reaching it
	noKeys   bool    // the user may not use the keys of locks, or redlock:*
	refusals []error // what else its answers were to things that taking locks needs
	unsafe   error   // why its restarts would go unnoticed
	refused  bool    // programs do not start with this node in their list
	timed    bool    // RTT and clock are known

	limitHidden bool // INFO has no maxmemory.
}

type nodeStatus string

const (
	votes       nodeStatus = "votes"
	catchesUp   nodeStatus = "catching up" // with the next lock
	inQuarant   nodeStatus = "quarantine"
	brandNew    nodeStatus = "new"
	restarted   nodeStatus = "restarted" // its quarantine has yet to begin
	unusable    nodeStatus = "unusable"
	unreachable nodeStatus = "unreachable"
)

type epochSight struct {
	MaxTTL   millis `json:"max_ttl_ms"`
	N        int    `json:"nodes"`
	Current  bool   `json:"current"` // made for the data that the node has now
	Left     millis `json:"quarantine_left_ms"`
	CaughtUp bool   `json:"caught_up"`

	longest time.Duration // TTL of the locks from before MaxTTL was lowered
	lag     time.Duration // by which a quarantine is longer behind Sentinel
	wait    time.Duration // of its last quarantine, as far as the node knows
	since   time.Duration // the end of its last quarantine

	evicted    bool // The node may have evicted keys since, so another quarantine is due.
	byEviction bool // An eviction was the cause of its last quarantine.
}

// diskSight is how the node keeps its data.
type diskSight struct {
	AOF    *bool  `json:"aof,omitempty"`
	Fsync  string `json:"appendfsync,omitempty"`
	Save   string `json:"save,omitempty"`
	readAs bool   // the settings could be read
}

// lookAt reads all that can be read of one node.
func (c *doctorCmd) lookAt(client *redis.Client) *sight {
	opts := client.Options()
	ctx, cancel := context.WithTimeout(context.Background(), 10*opts.ReadTimeout)
	defer cancel()
	s := &sight{TLS: opts.TLSConfig != nil, User: cmp.Or(opts.Username, "default"), network: opts.Network, password: opts.Password != ""}
	var n *node.Redis
	for range 3 { // a load balancer may have led all connections of the first to one master
		// Without the guard: admitting a node would begin its quarantine.
		n = node.New(client, node.Options{Timeout: opts.ReadTimeout})
		defer n.Close()
		s.Node = n.Addr()
		if err := n.Check(ctx); err != nil && !errors.Is(err, node.ErrReplica) { // a replica is reached
			s.failed = err
			return s
		}
	}
	s.Reachable = true
	s.read(ctx, client)
	s.clock(ctx, client)
	s.try(ctx, client, n, c.Prefix)
	return s
}

// read asks for what the node says of itself.
func (s *sight) read(ctx context.Context, client *redis.Client) {
	pipe := client.Pipeline()
	info := pipe.Info(ctx)
	epoch := pipe.Get(ctx, node.EpochKey)
	kept := pipe.Get(ctx, node.IdentityKey)
	evictions := pipe.Get(ctx, node.EvictionsKey)
	ttls := pipe.ZRevRangeWithScores(ctx, node.TTLsKey, 0, -1)
	who := pipe.Do(ctx, "acl", "whoami")
	fsync := pipe.ConfigGet(ctx, "appendfsync")
	save := pipe.ConfigGet(ctx, "save")
	now := pipe.Time(ctx)
	_, _ = pipe.Exec(ctx) // each has its own error

	fields := s.learn(info.Val())
	if name, ok := who.Val().(string); ok {
		s.User = name
	}
	s.Disk.Fsync = fsync.Val()["appendfsync"]
	s.Disk.Save, s.Disk.readAs = save.Val()["save"]
	e, ok := node.ParseEpoch(epoch.Val())
	// A backup or a first replica changes the identity, and nothing is lost: see guard.lua.
	same := kept.Val() == s.RunID+"|"+e.Identity && strings.Trim(fields["master_replid2"], "0") == "" && fields["total_net_repl_input_bytes"] == "0"
	switch {
	case ok:
		s.Epoch = &epochSight{MaxTTL: millis(e.MaxTTL), N: e.N, Current: same || e.Identity == s.Identity, CaughtUp: e.CaughtUp}
		if !e.CaughtUp && now.Err() == nil {
			s.Epoch.Left = millis(e.Left(now.Val()))
		}
		s.Epoch.wait, s.Epoch.since = e.Quarantine, now.Val().Sub(e.Admitted.Add(e.Quarantine))
		s.Epoch.evicted = s.evictedSince(evictions.Val())
		s.Epoch.byEviction = strings.HasSuffix(evictions.Val(), "|evicted")
		for _, z := range ttls.Val() { // see ttls.lua
			if ttl, _ := time.ParseDuration(fmt.Sprint(z.Member, "ms")); int64(z.Score) >= now.Val().UnixMilli() {
				s.Epoch.longest = max(s.Epoch.longest, ttl)
			}
		}
		if parts := strings.Split(kept.Val(), "|"); len(parts) == 3 { // see kept.lua
			s.Epoch.lag, _ = time.ParseDuration(parts[2] + "ms")
		}
	case epoch.Err() == nil:
		s.refusals = append(s.refusals, fmt.Errorf("the key %s holds something that is no epoch of this library", node.EpochKey))
	default:
		s.note("get", epoch.Err())
	}
}

// learn takes what the answer to INFO says, and returns all of its fields.
func (s *sight) learn(info string) map[string]string {
	fields := map[string]string{}
	for line := range strings.Lines(info) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			fields[key] = value
		}
	}
	s.Server, s.Version = "Redis", fields["redis_version"]
	if v := fields["valkey_version"]; v != "" {
		s.Server, s.Version = "Valkey", v
	}
	s.Mode, s.Role, s.RunID, s.Identity = cmp.Or(fields["redis_mode"], fields["server_mode"]), fields["role"], fields["run_id"], fields["master_replid"]
	s.Replicas, _ = strconv.Atoi(fields["connected_slaves"])
	s.MaxMemory, _ = strconv.ParseInt(fields["maxmemory"], 10, 64)
	s.UsedMemory, _ = strconv.ParseInt(fields["used_memory"], 10, 64)
	s.Eviction = fields["maxmemory_policy"]
	s.limitHidden = fields["maxmemory"] == ""
	if count, err := strconv.ParseInt(fields["evicted_keys"], 10, 64); err == nil {
		s.EvictedKeys = &count
	}
	if v, ok := fields["aof_enabled"]; ok {
		s.Disk.AOF = new(v == "1")
	}
	return fields
}

// clock compares the node's clock with ours. Of some answers the fastest tells
// best: in it the node read its clock somewhere between the two readings of ours.
func (s *sight) clock(ctx context.Context, client *redis.Client) {
	for range 5 {
		asked := time.Now()
		theirs, err := client.Time(ctx).Result()
		rtt := time.Since(asked)
		if err != nil {
			return
		}
		if !s.timed || millis(rtt) < s.RTT {
			s.timed, s.RTT = true, millis(rtt)
			s.ClockOffset = millis(theirs.Sub(asked.Add(rtt / 2).Round(0))) // wall clock
			s.ClockError = millis(rtt/2 + time.Millisecond)
		}
	}
}

// try finds out whether the user may do what locks need. Every command is one
// that a script of ours calls, on a key that does not exist, in a way that
// would write nothing even if it did.
func (s *sight) try(ctx context.Context, client *redis.Client, n *node.Redis, prefix string) {
	lock, own := prefix+"redlock-doctor-"+rand.Text(), "redlock:doctor-"+rand.Text()
	pipe := client.Pipeline()
	for _, words := range [][]any{
		{"info", "replication"},
		{"eval", "return 1", 0},
		{"evalsha", strings.Repeat("0", 40), 0},
		{"set", lock, "", "XX"},
		{"get", lock},
		{"del", lock},
		{"pttl", lock},
		{"pexpire", lock, 1},
		{"time"},
		{"zadd", own, "XX", "GT", 1, "0"},
		{"zscore", own, "0"},
		{"zrevrange", own, 0, 0},
		{"zrangebyscore", own, 0, 0},
		{"zrem", own, "0"},
		{"exists", own},
		{"scan", 0, "MATCH", lock, "COUNT", 1},
		{"publish", own, ""},
	} {
		pipe.Do(ctx, words...)
	}
	cmds, _ := pipe.Exec(ctx)
	for _, cmd := range cmds {
		s.note(cmd.Name(), cmd.Err())
	}
	sub := client.Subscribe(ctx)
	_ = sub.Subscribe(ctx, own)
	_, err := sub.Receive(ctx)
	s.note("subscribe", err)
	_ = sub.Close()
	if need, _ := s.lacks(); len(need) > 0 || s.noKeys || s.Role != "master" {
		return // it is known that locks cannot be taken, and why
	}
	done := make(chan node.Reply, 1) // as a lock does it
	n.Send(node.Request{Op: node.Inspect, Key: lock}, func(r node.Reply) { done <- r })
	if r := <-done; r.Err != nil {
		s.refusals = append(s.refusals, r.Err)
	}
	if err := n.CanGuard(ctx); errors.Is(err, node.ErrConfig) {
		s.unsafe = err
	}
}

// waking are the rights without which locks can be had all the same: who waits
// polls, as it cannot be told.
var waking = []string{"&redlock:*", "+publish", "+subscribe"}

// lacks are the missing rights: those that locks need, and those of waking.
func (s *sight) lacks() (need, wake []string) {
	for _, right := range s.Missing {
		if slices.Contains(waking, right) {
			wake = append(wake, right)
		} else {
			need = append(need, right)
		}
	}
	return need, wake
}

// note sorts out what a command was answered.
func (s *sight) note(command string, err error) {
	switch said := fmt.Sprint(err); {
	case err == nil, errors.Is(err, redis.Nil), strings.HasPrefix(said, "NOSCRIPT"):
	case strings.HasPrefix(said, "READONLY") && s.Role != "master": // known
	case !strings.HasPrefix(said, "NOPERM"):
		if !slices.ContainsFunc(s.refusals, func(known error) bool { return known.Error() == said }) {
			s.refusals = append(s.refusals, err)
		}
	case strings.Contains(said, " key"):
		s.noKeys = true
	case !strings.Contains(said, " channel"):
		s.Missing = append(s.Missing, "+"+command)
	case !slices.Contains(s.Missing, "&redlock:*"): // PUBLISH and SUBSCRIBE miss the same
		s.Missing = append(s.Missing, "&redlock:*")
	}
}
