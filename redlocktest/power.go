package redlocktest

import "os"

// PowerLoss ends the node as if its machine had lost power: it is killed, and
// what it had written but not fsynced is gone. Restart brings back the rest.
// It does nothing to a node that is down: what a killed server had written, the
// kernel has kept.
//
// With the persistence None it is Kill. With Always it cuts nothing, since
// Redis answers only after the fsync; what is lost are writes that nobody got
// an answer for. With Everysec the AOF is cut back to its length at the last
// fsync. That moment is found by watching the thread of the server that does
// the fsyncs, every ten milliseconds:
//
//   - It never cuts more than a power loss could: where it cannot tell
//     whether an fsync was under way, it cuts nothing.
//   - It may cut less. The length is read up to ten milliseconds after an
//     fsync has ended, so that writes which came during it or just after it
//     survive. After BGREWRITEAOF nothing is cut until the next start.
//   - Where it cuts, it cuts everything behind that length; a real disk may
//     keep any part of it. Whatever was there when the server started counts
//     as fsynced, and so do the other files of the AOF and the directory.
//
// So acknowledged writes of up to about a second are lost, of more when
// fsyncs take their time.
//
// It needs Processes and panics without. With Everysec it works on Linux only
// and on servers that name their threads (Redis since 4.0, Valkey); otherwise
// an error says so and the node goes on.
func (n *Node) PowerLoss() error {
	p, ok := n.server.(*process)
	if !ok {
		panic("redlocktest: Node.PowerLoss needs the option Processes")
	}
	defer n.lock()()
	if p.watchErr != nil {
		return p.watchErr
	}
	var err error
	n.end(func() { err = p.losePower() })
	return err
}

// losePower kills the process and cuts its AOF.
func (p *process) losePower() error {
	if p.watch == nil || !p.alive() {
		p.kill()
		return nil
	}
	w := p.watch
	p.pause()
	keep, cut := w.finish()
	p.kill()
	if !cut {
		return nil
	}
	return os.Truncate(w.file, keep)
}
