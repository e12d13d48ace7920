package procs

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlock"
)

// clientEnv marks a process that is to be a client.
const clientEnv = "REDLOCK_CHAOS_CLIENT"

// job is what a client process is told, on its standard input. It ends when
// its standard input does.
type job struct {
	Plan   string        `json:"plan"`
	Number int           `json:"number"`
	Start  time.Duration `json:"start"` // of the run, on the monotonic clock
	Nodes  []string      `json:"nodes"` // URLs
	Store  string        `json:"store"`
	Checks bool          `json:"checks"` // the store checks tokens
}

// said is a line on a client's standard output: a record, or one of a lock that
// it has just acquired, or whose Until has moved. The first is empty: the client
// waits for its job.
type said struct {
	Record history.Record `json:"record"`
	Holds  bool           `json:"holds,omitempty"`
}

// ClientMain is the whole program of a client process, and returns at once in
// any other. A program that plays plans on this tier starts itself again for
// its clients, so its main (of a test: TestMain) has to call this first.
func ClientMain() {
	if os.Getenv(clientEnv) == "" {
		return
	}
	if err := client(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "chaos client:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

func client(stdin io.Reader, stdout io.Writer) error {
	if _, err := fmt.Fprintln(stdout, "{}"); err != nil { // ready
		return err
	}
	in := bufio.NewReader(stdin)
	line, err := in.ReadBytes('\n')
	if err != nil {
		return err
	}
	var j job
	if err := json.Unmarshal(line, &j); err != nil {
		return err
	}
	p, err := fault.ParsePlan(j.Plan)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	go func() {
		_, _ = io.Copy(io.Discard, in) // until the parent closes it, or is gone
		stop()
	}()
	var locker workload.Closer = workload.Brief{Open: func() (workload.Closer, error) { return visitor(p, j.Nodes) }}
	if !stage.IsBrief(p, j.Number) {
		if locker, err = visitor(p, j.Nodes); err != nil {
			return err
		}
	}
	store, err := redis.ParseURL(j.Store)
	if err != nil {
		return err
	}
	db := redis.NewClient(store)

	out := make(chan said) // one writer, so that lines stay whole
	written := make(chan error, 1)
	go func() {
		enc := json.NewEncoder(stdout)
		var err error
		for s := range out {
			if err == nil {
				err = enc.Encode(s)
			}
		}
		written <- err
	}()
	log := history.NewLogAt(epoch().Add(j.Start), func(r history.Record) { out <- said{Record: r} })
	c := stage.Worker(p, j.Number, locker, workload.Redis{Client: db, Checks: j.Checks}, log)
	c.Began = func(k workload.Held, r history.Record) {
		r.Until = log.At(k.Until())
		out <- said{Record: r, Holds: true}
	}
	c.Run(ctx)
	_ = locker.Close()
	_ = db.Close()
	close(out)
	return <-written
}

func visitor(p fault.Plan, urls []string) (workload.Closer, error) {
	l, err := Open(p, urls)
	if err != nil {
		return nil, err // and no *redlock.Locker in an interface
	}
	return workload.Redlock{Locker: l}, nil
}

// Open makes the lock under test as a plan has it.
func Open(p fault.Plan, urls []string) (*redlock.Locker, error) {
	return redlock.Open(urls, append(stage.Options(p, 0), redlock.WithNodeTimeout(NodeTimeout(p)))...)
}

// NodeTimeout is that of a plan's Lockers: more of the TTL than by default,
// since a busy machine would otherwise see no quorum for long.
func NodeTimeout(p fault.Plan) time.Duration { return p.TTL / 5 }
