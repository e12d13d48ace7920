// Package stage provides the examples with five embedded nodes, a SQL database, and hosts that can be disconnected.
// It panics on setup errors and is not intended for use in applications.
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

	"github.com/quorumlock/redlock/fence"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// TTL is the lock TTL, which determines how long other hosts wait after a holder crashes.
const TTL = 2 * time.Second

func init() { logging.Disable() } // Suppress go-redis logs about unreachable nodes.

// Stage is the environment in which an example runs.
type Stage struct {
	Nodes  *redlocktest.Fleet
	DB     *sql.DB
	Fences *fence.Table
	hosts  []*Host
}

// Main calls Run and exits with status 1 if it fails.
func Main(schema string, scenario func(context.Context, *Stage) error) {
	log.SetFlags(0)
	if err := Run(schema, scenario); err != nil {
		log.Fatal(err)
	}
}

// Run creates a database with the given schema, starts and bootstraps the nodes, and calls scenario.
func Run(schema string, scenario func(context.Context, *Stage) error) error {
	ctx, dir := context.Background(), must(os.MkdirTemp("", "example"))
	defer os.RemoveAll(dir)
	db := must(sql.Open("sqlite", "file:"+filepath.Join(dir, "db")+"?_pragma=busy_timeout(20000)"))
	defer db.Close()
	must(db.Exec(schema))
	fences := must(fence.New(db, fence.SQLite))
	if err := fences.Create(ctx); err != nil {
		return err
	}
	s := &Stage{Nodes: must(redlocktest.Start(5)), DB: db, Fences: fences}
	defer s.close()

	// Skipping the quarantine is safe because the nodes were never used. Bootstrap is a one-time operator action. Do
	// not call it on application startup.
	operator := must(redlock.Open(s.Nodes.URLs(), redlock.WithNodeTimeout(TTL))) // allow for slow test machines
	if err := errors.Join(operator.Bootstrap(ctx), operator.Close()); err != nil {
		return err
	}
	return scenario(ctx, s)
}

func (s *Stage) close() {
	for _, h := range s.hosts {
		_ = h.Close()
		h.network.Close()
	}
	s.Nodes.Close()
}

// Host simulates a machine with its own Locker and network path to the nodes.
type Host struct {
	*redlock.Locker
	network *redlocktest.Fleet
}

// Host adds a host.
func (s *Stage) Host(opts ...redlock.Option) *Host {
	network := must(redlocktest.Before(s.Nodes.URLs()))
	opts = append(opts, redlock.WithTTL(TTL), redlock.WithNodeTimeout(TTL/5)) // The 100 ms default is too short under load.
	h := &Host{must(redlock.Open(network.URLs(), opts...)), network}
	s.hosts = append(s.hosts, h)
	return h
}

// Disconnect simulates a crash or suspension. The host can no longer renew or release its locks.
func (h *Host) Disconnect() {
	for _, n := range h.network.Nodes() {
		n.Kill()
	}
}

// Reconnect restores connectivity after Disconnect.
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
