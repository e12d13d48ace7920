package sentineltest

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/process"
	"github.com/quorumlock/redlock/redlocktest"
)

const sentinelCount = 3

// Config describes a Group. The servers keep an append-only file, as with the common Helm charts. All other settings
// are the Redis defaults, so a replica's initial sync starts after 5 s, and a master counts as down after 30 s.
type Config struct {
	// Replicas is the number of replicas.
	Replicas int
	// Settings are lines for the configuration of the master and of each replica, such as "min-replicas-to-write 1".
	Settings []string
	// SentinelSettings are configuration lines for each Sentinel, such as "sentinel down-after-milliseconds m 2000".
	SentinelSettings []string
	// Password is required by all servers and Sentinels, unless it is "".
	Password string
}

// Group is a master with its replicas and three Sentinels. Its methods may be called from several goroutines.
type Group struct {
	config    Config
	servers   []*Server
	sentinels []*Server
}

// NewGroup is StartGroup for a test. It skips the test without redis-server, and closes the group when the test ends.
func NewGroup(t testing.TB, config Config) *Group {
	t.Helper()
	redlocktest.RequireServer(t)
	g, err := StartGroup(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.Close)
	return g
}

// StartGroup starts a group, and returns when it is healthy. That takes about 8 s, or 3 s with the setting
// "repl-diskless-sync-delay 0". The caller must close the group. After an error nothing is left running.
func StartGroup(config Config) (*Group, error) {
	g := &Group{config: config}
	if err := g.start(); err != nil {
		g.Close()
		return nil, err
	}
	return g, nil
}

func (g *Group) start() error {
	if err := g.addServer(); err != nil {
		return err
	}
	master := g.servers[0]
	for range g.config.Replicas {
		if err := g.addServer("replicaof 127.0.0.1 " + master.Port()); err != nil {
			return err
		}
	}
	// A Sentinel that misses a replica in its first INFO learns of it only ten seconds later.
	if err := waitFor(func() error { return checkReplicasAttached(master, g.config.Replicas) }); err != nil {
		return err
	}
	for range sentinelCount {
		if err := g.addSentinel(master); err != nil {
			return err
		}
	}
	return g.AwaitHealthy()
}

func (g *Group) addServer(settings ...string) error {
	password := g.config.Password
	if password != "" {
		settings = append(settings, "requirepass "+password, "masterauth "+password)
	}
	server, err := startServer(process.FsyncEverySecond, password, append(settings, g.config.Settings...), nil)
	if err != nil {
		return err
	}
	g.servers = append(g.servers, server)
	return nil
}

func (g *Group) addSentinel(master *Server) error {
	settings := []string{monitorSetting(master.Port())}
	password := g.config.Password
	if password != "" {
		settings = append(settings, "requirepass "+password, "sentinel auth-pass "+MasterName+" "+password)
	}
	sentinel, err := startServer(process.NoAOF, password, append(settings, g.config.SentinelSettings...), []string{"--sentinel"})
	if err != nil {
		return err
	}
	g.sentinels = append(g.sentinels, sentinel)
	return nil
}

// Close kills all processes and removes their files.
func (g *Group) Close() {
	for _, server := range slices.Concat(g.sentinels, g.servers) {
		server.close()
	}
}

// Servers returns the master and the replicas, always in the same order: first the one that began as the master.
func (g *Group) Servers() []*Server { return slices.Clone(g.servers) }

// Sentinels returns the Sentinels.
func (g *Group) Sentinels() []*Server { return slices.Clone(g.sentinels) }

// SentinelAddrs returns the host:port of each Sentinel.
func (g *Group) SentinelAddrs() []string {
	var addrs []string
	for _, sentinel := range g.sentinels {
		addrs = append(addrs, sentinel.Addr())
	}
	return addrs
}

// URL returns a redis+sentinel:// address with all Sentinels and the password. It always has a query, so that options
// can be appended with "&".
func (g *Group) URL() string {
	addrs := g.SentinelAddrs()
	address := url.URL{Scheme: "redis+sentinel", Host: addrs[0], Path: "/" + MasterName}
	address.RawQuery = "addr=" + strings.Join(addrs[1:], "&addr=")
	if password := g.config.Password; password != "" {
		address.User = url.UserPassword("", password)
		address.RawQuery += "&sentinel_password=" + url.QueryEscape(password)
	}
	return address.String()
}

// FailoverOptions returns new options for redis.NewFailoverClient, with go-redis's defaults.
func (g *Group) FailoverOptions() *redis.FailoverOptions {
	return &redis.FailoverOptions{
		MasterName:       MasterName,
		SentinelAddrs:    g.SentinelAddrs(),
		Password:         g.config.Password,
		SentinelPassword: g.config.Password,
	}
}

// Master returns the server that most responding Sentinels report as the master, or nil if none responds. A master that
// is down remains the master until a replica has taken over.
func (g *Group) Master() *Server {
	var master *Server
	votes := map[*Server]int{}
	for _, sentinel := range answering(g.sentinels) {
		named := g.masterNamedBy(sentinel)
		if named == nil {
			continue
		}
		votes[named]++
		if votes[named] > votes[master] {
			master = named
		}
	}
	return master
}

// Replicas returns all servers but Master, including those that are down.
func (g *Group) Replicas() []*Server {
	master := g.Master()
	return slices.DeleteFunc(g.Servers(), func(s *Server) bool { return s == master })
}

// masterNamedBy returns nil if the Sentinel does not answer, or names a server outside the group.
func (g *Group) masterNamedBy(sentinel *Server) *Server {
	hostAndPort, _ := sentinel.client.Do(context.Background(), "SENTINEL", "GET-MASTER-ADDR-BY-NAME", MasterName).StringSlice()
	for _, server := range g.servers {
		if server.Addr() == strings.Join(hostAndPort, ":") {
			return server
		}
	}
	return nil
}

// FailOver makes a planned failover with SENTINEL FAILOVER, and returns the new master as soon as most Sentinels name
// it. The old master is not paused. It takes writes until the Sentinels make it a replica, about ten seconds later.
func (g *Group) FailOver() (*Server, error) {
	old := g.Master()
	// A Sentinel refuses while it knows no eligible replica, and during an earlier failover.
	err := waitFor(func() error {
		sentinels := answering(g.sentinels)
		if len(sentinels) == 0 {
			return errNoMaster
		}
		return sentinels[0].client.Do(context.Background(), "SENTINEL", "FAILOVER", MasterName).Err()
	})
	if err != nil {
		return nil, err
	}
	var promoted *Server
	err = waitFor(func() error {
		promoted = g.Master()
		if promoted == nil || promoted == old {
			return errors.New("the Sentinels name no new master")
		}
		return nil
	})
	return promoted, err
}
