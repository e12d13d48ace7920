package engine

import (
	"context"
	"sync"
)

// waitingCalls counts the calls of Shutdown that are willing to wait, so that a wait can last until the last one gives up.
type waitingCalls struct {
	mu    sync.Mutex
	count int
	// ctx ends with the last of the calls, through cancel.
	ctx    context.Context
	cancel context.CancelFunc
}

func (w *waitingCalls) add() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.count == 0 {
		w.ctx, w.cancel = context.WithCancel(context.Background())
	}
	w.count++
}

func (w *waitingCalls) remove() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.count--
	if w.count == 0 {
		w.cancel()
	}
}

// context returns a context that lasts while any call waits. isWaiting is false if none does.
func (w *waitingCalls) context() (ctx context.Context, isWaiting bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.ctx, w.count > 0
}
