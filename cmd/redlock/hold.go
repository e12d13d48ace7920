package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// locks are those that one command holds together, in the order of their names:
// lost when one is.
type locks struct {
	each []*redlock.Lock
	set  *multilock.Lock // what they were taken as, if they were taken as one
}

func (ks locks) names() (names []string) {
	for _, k := range ks.each {
		names = append(names, k.Name())
	}
	return names
}

// refused is why some locks were not had, or are not held any more.
type refused struct {
	names []string
	err   error
}

// about has an error name its locks, if there is one.
func about(names []string, err error) error {
	return when[error](err == nil, nil, &refused{names, err})
}

func (r *refused) Error() string { return "redlock: " + quoted(r.names) + ": " + bare(r.err) }
func (r *refused) Unwrap() error { return r.err }

// bare is the text of an error of the library, for the middle of a sentence.
func bare(err error) string { return strings.TrimPrefix(err.Error(), "redlock: ") }

// quoted are names, for people.
func quoted(names []string) string {
	each := make([]string, len(names))
	for i, name := range names {
		each[i] = strconv.Quote(name)
	}
	return strings.Join(each, ", ")
}

// unlock releases all, and joins what went wrong.
func (ks locks) unlock() error {
	if ks.set != nil {
		err := ks.set.Unlock(context.Background())
		if errors.Is(err, redlock.ErrLost) {
			err = redlock.ErrLost // of one is of all
		} else if by, ok := err.(interface{ Unwrap() []error }); ok {
			err = errors.Unwrap(by.Unwrap()[0]) // the nodes are the same for all names, and so is the reason
		}
		return about(ks.names(), err)
	}
	var errs []error
	for _, k := range ks.each {
		errs = append(errs, about([]string{k.Name()}, k.Unlock(context.Background())))
	}
	return errors.Join(errs...)
}

// lost is nil while all of them are held. One that is over ends the others of its set,
// which know no reason.
func (ks locks) lost() (err error) {
	if ks.set != nil && ks.set.Err() == nil {
		return nil
	}
	for _, k := range ks.each {
		if why := k.Reason(); why != nil && (err == nil || errors.As(why, new(*redlock.NodeError))) {
			err = about(when(ks.set != nil, ks.names(), []string{k.Name()}), why)
		}
	}
	return err
}

// next is the one that is lost first if none is renewed.
func (ks locks) next() *redlock.Lock {
	return slices.MinFunc(ks.each, func(a, b *redlock.Lock) int { return a.Until().Compare(b.Until()) })
}

// watch returns a channel that is closed when one of them is over, and what
// ends the watch.
func (ks locks) watch() (lost <-chan struct{}, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	for _, k := range ks.each {
		context.AfterFunc(k.Context(), cancel)
	}
	return ctx.Done(), cancel
}

// environment tells a child what it holds: a name and a token on each line, in
// the order of names.
func (ks locks) environment() []string {
	var tokens []string
	for _, k := range ks.each {
		tokens = append(tokens, strconv.FormatUint(k.Token(), 10))
	}
	return []string{"REDLOCK_NAME=" + strings.Join(ks.names(), "\n"), "REDLOCK_TOKEN=" + strings.Join(tokens, "\n")}
}

// hold takes the locks, unless a signal that ends a program comes first. What
// was taken by then is given back.
func (c *execCmd) hold(l *redlock.Locker, signals <-chan os.Signal, news *await) (held locks, ended os.Signal, err error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	taken := make(chan struct{})
	go func() {
		defer close(taken)
		// The quarantine of nodes that restarted while no client ran begins with this try. If
		// nobody waited for its end, the job would run on no host.
		quarantine, began, longest := false, time.Now(), time.Duration(0)
		for ; ; workload.Idle(ctx, brisk) {
			held, err = c.take(ctx, l)
			quarantine = quarantine || errors.Is(err, node.ErrQuarantine)
			var known interface{ Left() time.Duration }
			if errors.As(err, &known) {
				longest = max(longest, known.Left())
			}
			if !c.Try || !quarantine || !errors.Is(err, redlock.ErrNoQuorum) || time.Since(began) > longest+2*usualMaxTTL {
				return
			}
			news.heard(ctx, redlock.Event{Kind: redlock.WaitStarted, Err: cmp.Or(errors.Unwrap(err), err)})
		}
	}()
	for {
		select {
		case s := <-signals:
			if !ends(s) {
				continue
			}
			cancel()
			<-taken
			if err == nil {
				_ = held.unlock()
			}
			return locks{}, s, nil
		case <-taken:
			return held, nil, err
		}
	}
}

// take takes them all or none, and holds nothing while it waits: two commands
// never wait for each other.
func (c *execCmd) take(ctx context.Context, l *redlock.Locker) (locks, error) {
	switch {
	case len(c.Name) == 1:
		k, err := c.one(ctx, l, c.Name[0], c.Try, c.lockOptions(time.Now())...)
		return locks{each: []*redlock.Lock{k}}, about(c.Name, err)
	case c.Shared:
		return c.share(ctx, l)
	}
	set := multilock.New(l, c.Name...)
	k, err := when(c.Try, set.TryLock, set.Lock)(ctx, c.lockOptions(time.Now())...)
	if err != nil {
		return locks{}, err // it says which is in the way
	}
	return locks{k.Locks(), k}, nil
}

// one takes one name.
func (c *execCmd) one(ctx context.Context, l *redlock.Locker, name string, try bool, opts ...redlock.LockOption) (*redlock.Lock, error) {
	switch {
	case c.Permits != nil:
		s := l.Semaphore(name, *c.Permits)
		return when(try, s.TryAcquire, s.Acquire)(ctx, opts...)
	case c.Shared:
		return when(try, l.TryRLock, l.RLock)(ctx, name, opts...)
	}
	return when(try, l.TryLock, l.Lock)(ctx, name, opts...)
}

// share takes shares of several names. It waits for one of them, and if another is
// not free then, it gives all back and waits for that one.
func (c *execCmd) share(ctx context.Context, l *redlock.Locker) (locks, error) {
	for began, first := time.Now(), c.Name[0]; ; {
		k, err := c.one(ctx, l, first, c.Try, c.lockOptions(began)...)
		if err != nil {
			return locks{}, about([]string{first}, err)
		}
		held := locks{each: []*redlock.Lock{k}}
		for _, name := range c.Name {
			if name == first {
				continue
			}
			if k, err = c.one(ctx, l, name, true, redlock.Meta(c.meta())); err != nil {
				first, err = name, about([]string{name}, err)
				break
			}
			held.each = append(held.each, k)
		}
		if err = cmp.Or(err, held.lost()); err == nil { // the first may be lost, while the others were taken
			slices.SortFunc(held.each, func(a, b *redlock.Lock) int { return strings.Compare(a.Name(), b.Name()) })
			return held, nil
		}
		_ = held.unlock() // what is not confirmed goes on until Close
		if c.Try || c.Wait != nil && time.Since(began) >= *c.Wait {
			return locks{}, err
		}
	}
}

// lockOptions are those of the library, for a wait that began then.
func (c *execCmd) lockOptions(began time.Time) []redlock.LockOption {
	opts := []redlock.LockOption{redlock.Meta(c.meta())}
	if c.Wait != nil {
		opts = append(opts, redlock.Wait(max(0, *c.Wait-time.Since(began))))
	}
	return opts
}

func (c *execCmd) meta() string {
	host, _ := os.Hostname()
	return cmp.Or(c.Meta, fmt.Sprintf("%s pid %d", cmp.Or(host, "unknown host"), os.Getpid()))
}
