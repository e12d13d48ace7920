package node

import (
	"fmt"
	"strings"
)

// evictionState is what a client knows about the evictions of its server. A server with an
// eviction policy deletes keys when its memory is full, and a lock may be among them (R9).
//
// The client reads the policy, when it connects and then once a second. The scripts read the
// counter of evictions, in the same step as each grant, but only if the client has found a
// policy. So a grant costs no more on a server with noeviction. evictions.lua has their part.
type evictionState string

const (
	// noEviction is the state of a server without a memory limit, or with noeviction.
	noEviction evictionState = ""
	// mayEvict is the state of a server with an eviction policy.
	mayEvict evictionState = "may"
	// hasEvicted is mayEvict after the client itself has read a counter above zero. Only a
	// client without the guard does that, since only its scripts may lack the right to INFO.
	hasEvicted evictionState = "has"
)

// argument returns the state as an argument of a script. Constants need no allocation.
func (s evictionState) argument() any {
	switch s {
	case mayEvict:
		return string(mayEvict)
	case hasEvicted:
		return string(hasEvicted)
	}
	return string(noEviction)
}

var errEvicts = fmt.Errorf("%w: the node evicts keys, and may have forgotten locks: set maxmemory-policy noeviction; "+
	"or give it more memory, and run CONFIG RESETSTAT when the locks that were held have ended", ErrConfig)

// evictionPolicy returns the policy in the text of INFO memory, or "" if the server does not
// evict. A server that names a policy but hides its limit is assumed to have one.
func evictionPolicy(memory string) string {
	policy := infoField(memory, "maxmemory_policy")
	if policy == "noeviction" || infoField(memory, "maxmemory") == "0" {
		return ""
	}
	return policy
}

// checkEviction takes the texts of INFO memory and INFO stats from a new connection. It returns
// an error if the guard cannot make up for the server's evictions.
func (r *Redis) checkEviction(memory, stats string) error {
	policy := evictionPolicy(memory)
	count := infoField(stats, "evicted_keys")
	switch {
	case policy == "" || !r.rules.Guard:
	case !strings.HasPrefix(policy, "volatile-"):
		return fmt.Errorf("%w: the node evicts keys of any kind when its memory is full (maxmemory-policy %s), "+
			"also those that the restart guard needs: set noeviction", ErrConfig, policy)
	case count == "":
		return fmt.Errorf("%w: the node evicts keys when its memory is full (maxmemory-policy %s), "+
			"and does not say when it has (no evicted_keys in INFO): set noeviction", ErrConfig, policy)
	}

	r.mu.Lock()
	defer r.deliver()
	if policy != "" && policy != r.policy {
		r.warnOfPolicy(policy)
	}
	r.policy = policy
	r.setEvictionState(count)
	return nil
}

// warnOfPolicy calls Options.MayEvict after r.mu is released.
func (r *Redis) warnOfPolicy(policy string) {
	if r.mayEvict == nil {
		return
	}
	err := fmt.Errorf("the node evicts keys when its memory is full (maxmemory-policy %s), and loses its vote then: "+
		"set noeviction, or see that it never fills up", policy)
	r.ready = append(r.ready, answer{done: func(Reply) { r.mayEvict(r.addr, err) }})
}

// setEvictionState combines the known policy with the value of evicted_keys, which is empty
// if the server hides it. r.mu is held.
func (r *Redis) setEvictionState(count string) {
	switch {
	case r.policy == "":
		r.eviction.Store(noEviction)
	case r.rules.Guard || count == "" || count == "0":
		r.eviction.Store(mayEvict)
	default:
		r.eviction.Store(hasEvicted)
	}
}

// finishInfo takes the answer to a readPolicy or readEvictions. r.mu is held.
func (r *Redis) finishInfo(c *call, result Result) {
	defer c.free()
	info, ok := result.Value.(string)
	switch {
	case !ok:
		// The server has refused, as it does while it is busy. What is known stays.
	case c.req.Op == readEvictions:
		r.setEvictionState(infoField(info, "evicted_keys"))
	case evictionPolicy(info) != r.policy:
		// A new connection makes all checks that depend on the policy, before any further
		// request is sent. An idle node needs a request to connect. Another readPolicy would
		// not do: behind a proxy it might differ again, and so on without a pause.
		r.worker.stale = true
		r.accept(&call{req: Request{Op: readEvictions}})
	}
}
