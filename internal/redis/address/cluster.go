package address

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/limits"
	"github.com/quorumlock/redlock/internal/redis/cluster"
	"github.com/quorumlock/redlock/internal/redis/driver"
)

const clusterForm = "redis+cluster://host:6379?addr=other:6379"

// resolveCluster reads the options that only a cluster or one of its hash slots has. It needs the results of
// resolvePath and resolveGroups.
func (d *draft) resolveCluster(a *Address, s *settings) (err error) {
	hasSlot := s.firstOf(settingSlot) != ""
	clusterOption := s.firstOf(settingVoters, settingClusterNodeTimeout)
	switch {
	case hasSlot && (a.Topology != Standalone || s.firstOf(settingVoters) != ""):
		return errors.New("option slot requires an address that always points to the master of that hash slot: " +
			"to connect to a whole cluster, remove the option and use " + clusterForm)
	case a.Topology != Cluster && !hasSlot && clusterOption != "":
		return fmt.Errorf("option %s requires a Redis Cluster: use %s", clusterOption, clusterForm)
	case a.Topology != Cluster && !hasSlot:
		return nil
	case a.db != 0:
		return errors.New("locks on a cluster always use database 0: remove the database number, " +
			"and use ?namespace= to separate fleets")
	}
	a.clusterNodeTimeout, err = s.clusterNodeTimeout()
	if err != nil {
		return err
	}
	if hasSlot {
		a.HashSlot = &driver.HashSlot{ClusterNodeTimeout: a.clusterNodeTimeout}
		a.HashSlot.Number, err = s.number(settingSlot, 0, keyspace.HashSlotCount-1)
		return err
	}
	a.voters, err = s.number(settingVoters, 1, limits.Voters)
	if err != nil {
		return err
	}
	_, err = a.votersOf(0, a.Groups)
	return err
}

// clusterNodeTimeout returns the value of the option cluster_node_timeout, or 0 without it.
func (s *settings) clusterNodeTimeout() (time.Duration, error) {
	name := s.firstOf(settingClusterNodeTimeout)
	if name == "" {
		return 0, nil
	}
	// A number without a unit is refused. Redis means milliseconds by it, and go-redis seconds.
	timeout, err := time.ParseDuration(s.value(settingClusterNodeTimeout))
	if err != nil || timeout <= 0 || timeout > 24*time.Hour {
		return 0, fmt.Errorf("option %s must be a duration with a unit, such as 15s or 15000ms", name)
	}
	return timeout, nil
}

// number returns the value of an option that is a whole number in a range, or 0 without that option.
func (s *settings) number(which setting, lowest, highest int) (int, error) {
	name := s.firstOf(which)
	if name == "" {
		return 0, nil
	}
	number, err := strconv.Atoi(s.value(which))
	if err != nil || number < lowest || number > highest {
		return 0, fmt.Errorf("option %s must be a number between %d and %d", name, lowest, highest)
	}
	return number, nil
}

// votersOf returns an address for each node that the cluster at this address has in one of several groups.
func (a *Address) votersOf(group, groups int) ([]*Address, error) {
	slots, err := cluster.Voters(a.voters, group, groups, a.clusterNodeTimeout)
	var voters []*Address
	for _, slot := range slots {
		voter := *a
		voter.HashSlot = &slot
		voters = append(voters, &voter)
	}
	return voters, err
}

// Cluster returns how to reach each server of the cluster at this address, with clients like that of
// [Address.NewClient].
func (a *Address) Cluster(timeout time.Duration) cluster.Cluster {
	return a.cluster(timeout, timeoutsPerDial*timeout)
}

func (a *Address) cluster(timeout, dialTimeout time.Duration) cluster.Cluster {
	newClient := func(addr string) *redis.Client {
		options := a.tunedOptions(timeout, dialTimeout)
		options.Addr = addr
		dial := a.clusterDialer(options)
		if a.IsWholeCluster() {
			dial = driver.WithResetAfterTimeout(dial) // Its requests go through the pools of go-redis.
		}
		options.Dialer = driver.WithoutDialErrors(dial)
		return redis.NewClient(options)
	}
	return cluster.Cluster{Seeds: a.endpoints, NewClient: newClient, Timeout: timeout}
}

// clusterDialer returns a dialer that accepts a certificate for the host that is dialled, or else for the first
// seed. Some services announce IP addresses, and have one certificate with the name of the whole cluster.
func (a *Address) clusterDialer(options *redis.Options) driver.DialFunc {
	forHost := &dialer{address: a, options: options}
	if options.TLSConfig == nil || options.TLSConfig.ServerName != "" {
		return forHost.dial
	}
	seedOptions := *options
	seedOptions.TLSConfig = options.TLSConfig.Clone()
	seedOptions.TLSConfig.ServerName, _, _ = net.SplitHostPort(a.endpoints[0])
	forSeed := &dialer{address: a, options: &seedOptions}
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := forHost.dial(ctx, network, addr)
		if errors.As(err, new(x509.HostnameError)) && addr != a.endpoints[0] {
			return forSeed.dial(ctx, network, addr)
		}
		return conn, err
	}
}
