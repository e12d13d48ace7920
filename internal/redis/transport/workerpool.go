package transport

// maxIdleWorkers limits the workers that wait for work. It covers the usual changes in the size of a window.
const maxIdleWorkers = 4

// workerPool tracks the workers that have no batch. Node.mu guards it.
type workerPool struct {
	idle []*worker
	// oneIsStarting is true while a worker, the starting worker, is about to take the next batch. There is at most one.
	oneIsStarting bool
	// lastBatchLength is the number of calls in the latest finished batch. It predicts how many the next worker will find.
	lastBatchLength int
}

// takeIdle removes and returns the worker that became idle last, or nil.
func (p *workerPool) takeIdle() *worker {
	last := len(p.idle) - 1
	if last < 0 {
		return nil
	}
	w := p.idle[last]
	p.idle[last] = nil
	p.idle = p.idle[:last]
	return w
}

// addIdle keeps a worker for a later batch, or stops it if the pool is full.
func (p *workerPool) addIdle(w *worker) {
	if len(p.idle) == maxIdleWorkers {
		close(w.wake)
		return
	}
	p.idle = append(p.idle, w)
}

// stopIdle ends the goroutines of the idle workers.
func (p *workerPool) stopIdle() {
	for _, w := range p.idle {
		close(w.wake)
	}
	p.idle = nil
}
