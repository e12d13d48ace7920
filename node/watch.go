package node

import "time"

// watch checks the server at least once a second, whether the node is idle or busy. A node
// that restarted, was flushed or has evicted keys then starts its quarantine before anybody
// needs it, and a new MaxTTL or eviction policy gets known. Nobody waits for the answers:
// finishBatch acts on them.
func (r *Redis) watch() {
	r.mu.Lock()
	defer r.deliver()
	if r.closed {
		return
	}
	r.watcher.Reset(r.watchEvery())
	if r.health.down {
		return // The probe makes the same checks.
	}
	r.accept(&call{req: Request{Op: readPolicy}})
	switch {
	case r.rules.Guard:
		r.accept(&call{req: Request{Op: watch, Other: r.admitFlag()}})
	case r.policy != "":
		r.accept(&call{req: Request{Op: readEvictions}})
	}
}

func (r *Redis) watchEvery() time.Duration {
	if !r.rules.Guard {
		return time.Second
	}
	return max(20*time.Millisecond, min(time.Second, r.rules.MaxTTL/8))
}
