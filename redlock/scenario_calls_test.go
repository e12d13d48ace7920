package redlock_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/scenario"
	"github.com/quorumlock/redlock/redlock"
)

// This file reads and makes the calls of the API in a scenario.

// methodKey is the key under which the context of a call has the name of the method, so that events can show
// which context they got.
type methodKey struct{}

// callResult is what a call has returned, or why a lock was lost.
type callResult struct {
	// returned is false while the call is in progress.
	returned bool
	// at is the time on the stopwatch at which the call returned.
	at  time.Duration
	err error
	// text describes the results other than the error.
	text string
	// numbers has the values that want lines can bound: "until", "token" and "left".
	numbers map[string]time.Duration
}

// String returns the result as a scenario records it.
func (r callResult) String() string {
	if r.err == nil {
		return cmp.Or(r.text, "ok")
	}
	return strings.TrimSuffix(describeError(r.err)+"; "+r.text, "; ")
}

// apiCall makes a call whose arguments have been read.
type apiCall func(context.Context) callResult

// readCall reads a call such as "a Lock Fair deadline=1s &".
func (s *scenarioRunner) readCall(step *scenario.Step, caller, method string) func() {
	inBackground := step.Flag("&")
	newContext := s.readContext(step)
	call := s.readAcquisition(step, caller, method)
	if call == nil {
		call = s.readLockerCall(step, caller, method)
	}
	if call == nil {
		call = s.readHandleCall(step, caller, method)
	}
	rank := rankResult
	if inBackground {
		rank = rankBackground
	}
	run := func() {
		result := s.beginResult(caller, method)
		s.endResult(result, call(context.WithValue(newContext(), methodKey{}, method)))
		s.log(logEntry{rank: rank, who: caller, text: method + ": " + result.String()})
	}
	if inBackground {
		return func() { go run() }
	}
	return run
}

// beginResult notes that a call is in progress, and returns the place for its result.
func (s *scenarioRunner) beginResult(caller, method string) *callResult {
	s.mu.Lock()
	defer s.mu.Unlock()
	result := &callResult{}
	s.results[caller+" "+method] = result
	return result
}

// endResult notes that a call has returned now.
func (s *scenarioRunner) endResult(result *callResult, got callResult) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*result = got
	result.returned = true
	result.at = s.stopwatchAt(time.Now())
}

// readContext reads the word that says which context a call gets.
func (s *scenarioRunner) readContext(step *scenario.Step) func() context.Context {
	if outer, ok := step.Option("within"); ok {
		return s.handleOf(step, outer).Context
	}
	if value, ok := step.Option("deadline"); ok {
		d := step.ParseDuration(value)
		return func() context.Context { return s.ctxWithTimeout(d) }
	}
	if value, ok := step.Option("cancel"); ok {
		d := step.ParseDuration(value)
		return func() context.Context { return ctxCanceledAfter(d) }
	}
	return func() context.Context { return s.ctx }
}

// handleOf returns the last lock of a caller, which is nil if the caller has only tried to acquire one.
func (s *scenarioRunner) handleOf(step *scenario.Step, caller string) *redlock.Lock {
	s.mu.Lock()
	defer s.mu.Unlock()
	lock, ok := s.handles[caller]
	if !ok {
		step.Fatalf("%q has never asked for a lock", caller)
	}
	return lock
}

// readAcquisition reads a call that returns a lock. It returns nil for any other method.
func (s *scenarioRunner) readAcquisition(step *scenario.Step, caller, method string) apiCall {
	acquire := s.readAcquireMethod(step, method)
	if acquire == nil {
		return nil
	}
	reentrant := step.Flag("Reentrant")
	opts := readOptions(step, map[string]func() redlock.LockOption{"Fair": redlock.Fair},
		map[string]func(time.Duration) redlock.LockOption{
			"Lease":   redlock.Lease,
			"TTL":     redlock.TTL,
			"MaxHold": redlock.MaxHold,
			"MinHold": redlock.MinHold,
			"Wait":    redlock.Wait,
		})
	if reentrant {
		opts = append(opts, redlock.Reentrant())
	}
	if meta, ok := step.Option("Meta"); ok {
		opts = append(opts, redlock.Meta(meta))
	}
	c := s.lockerOf(caller)
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.handles[caller]; !ok {
		s.handles[caller] = nil
	}
	return func(ctx context.Context) callResult {
		lock, err := acquire(c, ctx, opts...)
		if err == nil {
			s.track(caller, lock)
			if !reentrant && !strings.HasSuffix(method, "Acquire") {
				s.checkTokenRises(caller, lock)
			}
		}
		return s.lockResult(lock, err)
	}
}

// readAcquireMethod reads the arguments of a method that returns a lock. It returns nil for any other method.
func (s *scenarioRunner) readAcquireMethod(step *scenario.Step, method string) acquireFunc {
	switch method {
	case "Lock":
		return acquireNamed(step.StringOption("name", "x"), (*redlock.Locker).Lock)
	case "TryLock":
		return acquireNamed(step.StringOption("name", "x"), (*redlock.Locker).TryLock)
	case "RLock":
		return acquireNamed(step.StringOption("name", "x"), (*redlock.Locker).RLock)
	case "TryRLock":
		return acquireNamed(step.StringOption("name", "x"), (*redlock.Locker).TryRLock)
	case "Acquire":
		return acquirePermit(step.IntOption("permits", 1))
	case "TryAcquire":
		return tryAcquirePermit(step.IntOption("permits", 1))
	case "Resume":
		if owner, ok := step.Option("from"); ok {
			return resumeValue(s.handleOf(step, owner).Value())
		}
		step.OneOf("wrong-value")
		return resumeValue("wrong")
	}
	return nil
}

// readLockerCall reads a call of a Locker that returns no lock. It returns nil for any other method.
func (s *scenarioRunner) readLockerCall(step *scenario.Step, caller, method string) apiCall {
	c := s.lockerOf(caller)
	switch method {
	case "Close":
		return func(context.Context) callResult { return callResult{err: c.Close()} }
	case "ForceUnlock":
		name := step.StringOption("name", "x")
		return func(ctx context.Context) callResult { return callResult{err: c.ForceUnlock(ctx, name)} }
	case "Inspect":
		name := step.StringOption("name", "x")
		return func(ctx context.Context) callResult {
			state, err := c.Inspect(ctx, name)
			return callResult{err: err, text: s.describeState(state), numbers: map[string]time.Duration{"left": state.Left}}
		}
	}
	return nil
}

// readHandleCall reads a call of a method of the caller's last lock.
func (s *scenarioRunner) readHandleCall(step *scenario.Step, caller, method string) apiCall {
	lock := s.handleOf(step, caller)
	switch method {
	case "Unlock":
		return func(ctx context.Context) callResult { return s.lockResult(lock, lock.Unlock(ctx)) }
	case "Extend":
		return func(ctx context.Context) callResult { return s.lockResult(lock, lock.Extend(ctx)) }
	case "Downgrade":
		return func(ctx context.Context) callResult { return s.lockResult(lock, lock.Downgrade(ctx)) }
	case "Detach":
		return func(context.Context) callResult { return s.lockResult(lock, errOf(lock.Detach())) }
	case "ExtendFor":
		d := step.Duration()
		return func(ctx context.Context) callResult { return s.lockResult(lock, lock.ExtendFor(ctx, d)) }
	case "SetMinHold":
		d := step.Duration()
		return func(context.Context) callResult {
			lock.SetMinHold(d)
			return s.lockResult(lock, nil)
		}
	case "Reason":
		return func(context.Context) callResult {
			reason := lock.Reason()
			cause := context.Cause(lock.Context())
			s.assertTrue(errors.Is(reason, cause), "Reason is %v, but the Context returned %v", reason, cause)
			return s.lockResult(lock, reason)
		}
	case "Until":
		return func(context.Context) callResult {
			until := s.stopwatchAt(lock.Until())
			return callResult{text: until.String(), numbers: map[string]time.Duration{"until": until}}
		}
	case "Released":
		return func(ctx context.Context) callResult {
			released, err := lock.Released(ctx)
			return callResult{err: err, text: fmt.Sprint(released)}
		}
	}
	step.Fatalf("%q is neither a fault nor a method", method)
	return nil
}

// track makes a new lock the caller's handle, and arranges for its loss to be logged.
func (s *scenarioRunner) track(caller string, lock *redlock.Lock) {
	s.keep(lock)
	loss := s.beginResult(caller, "lost")
	context.AfterFunc(lock.Context(), func() {
		s.assertTrue(errors.Is(lock.Err(), context.Cause(lock.Context())), "Err is %v", lock.Err())
		if lock.Err() == redlock.ErrLost {
			s.endResult(loss, callResult{err: lock.Reason()})
			s.log(logEntry{rank: rankBackground, who: caller, text: "lost: " + describeError(lock.Reason())})
		}
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.handles[caller] = lock
}

// checkTokenRises fails the scenario unless the token of a new lock exceeds that of the last writer (R10, R15).
func (s *scenarioRunner) checkTokenRises(caller string, lock *redlock.Lock) {
	if lock.Token() == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	last := s.writerTokens[lock.Name()]
	s.assertTrue(lock.Token() > last, "%s has the token %d after %d", caller, lock.Token(), last)
	if !protocol.IsReader(lock.Value()) {
		s.writerTokens[lock.Name()] = lock.Token()
	}
}

// lockResult returns the result of a call, with the validity and the token of the lock if the lock is held.
func (s *scenarioRunner) lockResult(lock *redlock.Lock, err error) callResult {
	if lock.Err() != nil {
		return callResult{err: err}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	until := s.stopwatchAt(lock.Until())
	result := callResult{err: err, text: fmt.Sprint("held until ", until), numbers: map[string]time.Duration{"until": until}}
	if protocol.IsReader(lock.Value()) {
		result.text = fmt.Sprint("shared until ", until)
	}
	if lock.Token() != 0 {
		result.numbers["token"] = s.tokenTime(lock.Token())
	}
	if s.isShown("tokens") {
		result.text += ", token " + s.describeToken(lock.Token())
	}
	return result
}
