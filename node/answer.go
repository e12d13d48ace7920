package node

// answer is a reply that is delivered after r.mu is released.
type answer struct {
	done  func(Reply)
	reply Reply
}

// answer prepares the reply to a call. Each call gets one reply; further ones are
// ignored.
func (r *Redis) answer(c *call, reply Reply) {
	if c.done != nil {
		r.ready = append(r.ready, answer{c.done, reply})
		c.done = nil
	}
}

// deliver releases r.mu, and then delivers the answers that are ready.
func (r *Redis) deliver() {
	var few [2]answer // avoids an allocation for a request that is answered at once; a slice that grew for a batch is kept
	ready := few[:0]
	if len(r.ready) > len(few) {
		ready, r.ready = r.ready, nil
	} else {
		ready = append(ready, r.ready...)
		clear(r.ready)
		r.ready = r.ready[:0]
	}
	r.mu.Unlock()
	hand(ready)
}

func hand(ready []answer) {
	for _, a := range ready {
		a.done(a.reply)
	}
}
