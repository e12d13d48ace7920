package upstream

import (
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// fakeTransport records what a Server asks of its node. It fails the test if a Locked method is called without the
// mutex.
type fakeTransport struct {
	t *testing.T

	mu         sync.Mutex
	conn       *Conn
	outage     time.Duration
	sent       []sentRequest
	submitted  []protocol.Request
	reconnects []Reconnect
	checks     []error
	callbacks  []func()
}

type sentRequest struct {
	req     protocol.Request
	onReply func(protocol.Reply)
}

func (f *fakeTransport) assertLocked() {
	if f.mu.TryLock() {
		f.mu.Unlock()
		f.t.Error("a Locked method was called without the mutex")
	}
}

func (f *fakeTransport) Send(req protocol.Request, onReply func(protocol.Reply)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sent = append(f.sent, sentRequest{req: req, onReply: onReply})
}

func (f *fakeTransport) SubmitLocked(req protocol.Request) {
	f.assertLocked()
	f.submitted = append(f.submitted, req)
}

func (f *fakeTransport) ConnLocked() *Conn {
	f.assertLocked()
	return f.conn
}

func (f *fakeTransport) ReconnectLocked(how Reconnect) {
	f.assertLocked()
	f.conn = nil
	f.reconnects = append(f.reconnects, how)
}

func (f *fakeTransport) OutageLocked() time.Duration {
	f.assertLocked()
	return f.outage
}

func (f *fakeTransport) RecordCheckLocked(abstention error) {
	f.assertLocked()
	f.checks = append(f.checks, abstention)
}

func (f *fakeTransport) AfterUnlockLocked(callback func()) {
	f.assertLocked()
	f.callbacks = append(f.callbacks, callback)
}

func (f *fakeTransport) UnlockAndRunCallbacks() {
	callbacks := f.callbacks
	f.callbacks = nil
	f.mu.Unlock()
	for _, callback := range callbacks {
		callback()
	}
}
