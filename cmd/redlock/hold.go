package main

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/quorumlock/redlock/multilock"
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
func quoted(names []string) (text string) {
	for i, name := range names {
		text += when(i == 0, "", ", ") + strconv.Quote(name)
	}
	return text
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
