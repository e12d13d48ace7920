package procs

import (
	"context"
	"log"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/internal/child"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlock"
)

// job is the only message that a client process receives. The client works on it until its standard input is closed.
type job struct {
	Plan   fault.Plan
	Number int
	// Start is the reading of the machine's monotonic clock at which the plan began.
	Start time.Duration
	// Nodes are the URLs of the nodes.
	Nodes []string
	// Store is the address of the server that holds the store.
	Store string
}

func (j job) open() (*redlock.Locker, error) {
	urls := slices.Clone(j.Nodes)
	if user, password := stage.Credentials(j.Plan, j.Number); user != "" {
		for i := range urls {
			urls[i] = strings.Replace(urls[i], "://", "://"+user+":"+password+"@", 1)
		}
	}
	return Open(j.Plan, urls)
}

// clientMessage carries one record from a client process to its parent.
type clientMessage struct {
	history.Record
	// Holds marks the provisional record of a hold that has not ended. The parent needs it if it kills the client.
	Holds bool
}

// ClientMain runs a chaos client and exits if the current process was started as a client. Otherwise it returns
// immediately.
func ClientMain() {
	if parent, ok := child.ConnectToParent("client"); ok {
		if err := runClient(parent); err != nil {
			log.Fatal("chaos client: ", err)
		}
		os.Exit(0)
	}
}

func runClient(parent child.Conn) (err error) {
	var j job
	if err := parent.Decode(&j); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_ = parent.Decode(new(job)) // This blocks until the parent closes the pipe or dies.
		stop()
	}()
	open := Opener(j.open).Visitor
	var locker workload.Closer = workload.Brief{Open: open}
	if !stage.IsBrief(j.Plan, j.Number) {
		locker, err = open()
		for err != nil && stage.RefusedForNow(j.Plan, err) && ctx.Err() == nil {
			workload.Idle(ctx, j.Plan.TTL)
			locker, err = open()
		}
		if err != nil && ctx.Err() != nil {
			return nil // The run has ended before the client could start.
		}
		if err != nil {
			return err
		}
	}
	defer locker.Close()
	send := func(r history.Record, holds bool) {
		if failed := parent.Encode(clientMessage{r, holds}); failed != nil {
			err = failed
		}
	}
	log := history.NewLogAt(monotonicOrigin().Add(j.Start), func(r history.Record) { send(r, false) })
	store := workload.Redis{Client: redis.NewClient(&redis.Options{Addr: j.Store}), Checks: j.Plan.Fencing}
	c := stage.Worker(j.Plan, j.Number, locker, store, log)
	c.Began = func(lock workload.Held, r history.Record) {
		r.Until = log.At(lock.Until())
		send(r, true)
	}
	c.Frees = c.Began
	c.Run(ctx)
	return err
}

// monotonicOrigin returns the time on this process's clock at which the machine's monotonic clock read 0. It lets all
// processes record on one time axis.
//
// The two clocks are read one after the other, and the process may be suspended in between for longer than a lock
// handoff takes. The fastest of several readings is therefore used.
func monotonicOrigin() (best time.Time) {
	least := time.Hour
	for range 50 {
		before := monotonic()
		now := time.Now()
		if took := monotonic() - before; took < least {
			least, best = took, now.Add(-before-took/2)
		}
	}
	return best
}
