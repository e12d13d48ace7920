// Package stage gives an example five embedded nodes, a SQL database, and hosts that can
// be cut off. It is stagecraft, not something to copy: what it cannot set up is a panic.
package stage

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"os"
	"path/filepath"
	"time"

	"github.com/redis/go-redis/v9/logging"
	_ "modernc.org/sqlite" // a SQL database in pure Go

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// TTL is what a host that dies with a lock costs the others.
const TTL = 2 * time.Second

func init() { logging.Disable() } // go-redis would tell of each node that is down

// Stage is what an example plays on.
type Stage struct {
	Nodes *redlocktest.Fleet
	DB    *sql.DB
	hosts []*Host
}

// Main calls Run. The exit status is 1 after an error.
func Main(schema string, play func(context.Context, *Stage) error) {
	log.SetFlags(0)
	if err := Run(schema, play); err != nil {
		log.Fatal(err)
	}
}

// Run calls play with a new database of that schema, and with new nodes that vote at once.
func Run(schema string, play func(context.Context, *Stage) error) error {
	ctx, dir := context.Background(), must(os.MkdirTemp("", "example"))
	defer os.RemoveAll(dir)
	db := must(sql.Open("sqlite", "file:"+filepath.Join(dir, "db")+"?_pragma=busy_timeout(20000)"))
	defer db.Close()
	must(db.Exec(schema))
	s := &Stage{Nodes: must(redlocktest.Start(5)), DB: db}
	defer s.close()

	// The nodes are new, so nobody holds anything, and Bootstrap says so: once, as an
	// operator does. A service does not call it when it starts.
	operator := must(redlock.Open(s.Nodes.URLs(), redlock.WithNodeTimeout(TTL))) // the machine may be busy
	if err := errors.Join(operator.Bootstrap(ctx), operator.Close()); err != nil {
		return err
	}
	return play(ctx, s)
}

func (s *Stage) close() {
	for _, h := range s.hosts {
		_ = h.Close()
		h.network.Close()
	}
	s.Nodes.Close()
}

// Host is a machine with a Locker, and a network of its own to the nodes.
type Host struct {
	*redlock.Locker
	network *redlocktest.Fleet
}

// Host adds a host.
func (s *Stage) Host(opts ...redlock.Option) *Host {
	network := must(redlocktest.Before(s.Nodes.URLs()))
	opts = append(opts, redlock.WithTTL(TTL), redlock.WithNodeTimeout(TTL/5)) // the default of 100 ms is short for a busy machine
	h := &Host{must(redlock.Open(network.URLs(), opts...)), network}
	s.hosts = append(s.hosts, h)
	return h
}

// CutOff does what the nodes see of a host that dies or is suspended: it renews nothing
// and releases nothing.
func (h *Host) CutOff() {
	for _, n := range h.network.Nodes() {
		n.Kill()
	}
}

// Reconnect ends CutOff.
func (h *Host) Reconnect() {
	for _, n := range h.network.Nodes() {
		must(n, n.Restart())
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
