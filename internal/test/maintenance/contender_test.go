package maintenance_test

import (
	"context"
	"encoding/json"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/redlock/redlock"
)

// This file is the client program of TestPreviousAndCurrentReleaseShareLocks. It is also compiled by itself in the tree
// of the previous release, so it uses no other file and only the API of that release.

const (
	// releaseEnv makes the test binary a contender, and names its release.
	releaseEnv = "REDLOCK_TEST_CONTENDER_RELEASE"
	// urlEnv holds the address of the deployment.
	urlEnv = "REDLOCK_TEST_CONTENDER_URL"
)

// release names the version of the library with which a contender was built.
type release string

const (
	previous release = "previous"
	current  release = "current"
)

// contendedName is the lock that changes holders most often.
const contendedName = "busy"

// keptName returns the lock that one release holds for as long as it can, while the other release waits for it.
func keptName(by release) string { return "kept-by-" + string(by) }

// hold is an interval in which a contender held a lock. A contender prints it as JSON when it begins, without To, and
// again when it ends. All contenders read the same machine's clock.
type hold struct {
	Release  release
	Name     string
	Token    uint64
	From, To time.Time
	// LossReason is "" unless the lock was lost.
	LossReason string
}

func TestMain(m *testing.M) {
	logging.Disable() // go-redis reports each dial to a server that is down.
	if own := release(os.Getenv(releaseEnv)); own != "" {
		contend(own, os.Getenv(urlEnv))
		return
	}
	os.Exit(m.Run())
}

// contend competes for locks until standard input is closed.
func contend(own release, url string) {
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	locker, err := redlock.Open([]string{url})
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
	other := previous
	if own == previous {
		other = current
		// The previous release uses the servers first, as in an upgrade. If Bootstrap fails, it waits out the
		// quarantine.
		_ = locker.Bootstrap(ctx)
	}

	c := contender{release: own, locker: locker}
	const briefly, acrossRenewals, forever = 100 * time.Millisecond, 8 * time.Second, 1000 * time.Hour
	aboveMaxTTL := redlock.TTL(14 * time.Second)
	var workers sync.WaitGroup
	workers.Go(func() { c.holdRepeatedly(ctx, contendedName, briefly) })
	workers.Go(func() { c.holdRepeatedly(ctx, "renewed", acrossRenewals) })
	workers.Go(func() { c.holdRepeatedly(ctx, "long", acrossRenewals, aboveMaxTTL) })
	workers.Go(func() { c.holdRepeatedly(ctx, keptName(own), forever) })
	workers.Go(func() { c.holdRepeatedly(ctx, keptName(other), briefly) })
	workers.Wait()
}

type contender struct {
	release release
	locker  *redlock.Locker
}

// holdRepeatedly acquires a lock repeatedly until ctx is cancelled, and holds it for a random time up to maxHold.
func (c contender) holdRepeatedly(ctx context.Context, name string, maxHold time.Duration, options ...redlock.LockOption) {
	for ; ctx.Err() == nil; time.Sleep(rand.N(100 * time.Millisecond)) {
		lock, err := c.locker.Lock(ctx, name, options...)
		if err != nil {
			if ctx.Err() == nil {
				log.Printf("%s release, %s: %v", c.release, name, err)
			}
			continue
		}
		h := hold{Release: c.release, Name: name, Token: lock.Token(), From: time.Now()}
		h.print()
		select {
		case <-time.After(rand.N(maxHold)):
		case <-lock.Context().Done():
		case <-ctx.Done():
		}
		h.To = time.Now()
		if lock.Err() != nil {
			h.To = lock.Until()
			h.LossReason = lock.Reason().Error()
		}
		h.print()
		_ = lock.Unlock(context.Background())
	}
}

// print writes the line in one call, so that the lines of several goroutines do not mix.
func (h hold) print() {
	if err := json.NewEncoder(os.Stdout).Encode(h); err != nil {
		log.Fatal(err)
	}
}
