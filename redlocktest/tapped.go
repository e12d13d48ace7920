package redlocktest

// inspect delivers a parcel of a tapped fleet frame by frame, each after the
// tap has had its say. What the tap is not asked about goes in one piece.
// False when the line has ended.
func (d *line) inspect(p parcel) bool {
	if p.end {
		return d.forward(d.frames.rest) && d.deliver(p)
	}
	frames, err := d.frames.add(p.data)
	if err != nil {
		d.link.opaque.Store(true)
	}
	var quiet []byte
	for _, frame := range frames {
		e, tap := d.pair(frame)
		if e == nil || tap == nil {
			quiet = append(quiet, frame...)
			continue
		}
		if !d.forward(quiet) || !d.decide(tap, e, frame) {
			return false
		}
		quiet = nil
		if d.dead {
			return true
		}
	}
	if d.link.opaque.Load() {
		quiet = append(quiet, d.frames.rest...)
		d.frames.rest = nil
	}
	return d.forward(quiet)
}

// pair enters a command or finds the one that is answered. Nothing is paired
// on an opaque link.
func (d *line) pair(frame []byte) (*exchange, func(Command) Action) {
	w, x := d.link.wire, &d.link.exchanges
	w.mu.Lock()
	defer w.mu.Unlock()
	if d.link.opaque.Load() {
		return nil, nil
	}
	if !d.toNode {
		return x.answered(frame), w.tap
	}
	e := x.sent(frame)
	if e != nil && e.endsFraming() {
		d.link.opaque.Store(true)
	}
	return e, w.tap
}

// decide asks the tap about a frame and does what it says.
func (d *line) decide(tap func(Command) Action, e *exchange, frame []byte) bool {
	c := Command{Node: d.link.wire.node, Conn: d.link.number, Seq: e.seq, raw: e.raw, gone: d.link.done}
	if !d.toNode {
		c.Point, c.reply = BeforeReply, frame
	}
	a, ok := d.ask(tap, c)
	if !ok || !d.sleep(a.Delay) {
		return false
	}
	switch a.Fate {
	case Swallow:
		d.dead = true
		d.link.lost.Store(true)
		return true
	case Reset:
		d.link.reset()
		return false
	case Tear:
		if d.forward(frame[:len(frame)/2]) {
			d.link.reset()
		}
		return false
	}
	return d.forward(frame)
}

// ask calls the tap on a goroutine of its own, so that it may kill the node:
// that waits for the goroutines of the link, this one among them. False when
// the link was closed meanwhile; the answer is of no use then.
func (d *line) ask(tap func(Command) Action, c Command) (Action, bool) {
	answer := make(chan Action, 1)
	d.link.wire.tapping.Go(func() {
		defer close(answer) // a tap that calls t.Fatal never returns
		answer <- tap(c)
	})
	select {
	case a := <-answer:
		return a, true
	case <-d.link.done:
		return Action{}, false
	}
}

// forward delivers bytes, unless the network is cut: the tap may just have
// done that.
func (d *line) forward(data []byte) bool {
	if len(data) == 0 || d.swallowed() {
		return true
	}
	return d.deliver(parcel{data: data})
}
