package cluster

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
)

// Ask implements driver.Members.
func (l *locator) Ask(ctx context.Context, member driver.Member) (driver.MemberReply, error) {
	server := l.takeClient(destination{addr: l.addrOf(member), omitsLogin: member.ID == ""})
	defer l.clients.put(server)
	var reply driver.MemberReply
	err := server.query(ctx, func(ctx context.Context, client *redis.Client) (err error) {
		reply, err = readMemberReply(ctx, client)
		return err
	})
	return reply, err
}

func readMemberReply(ctx context.Context, client *redis.Client) (driver.MemberReply, error) {
	pipeline := client.Pipeline()
	nodes := pipeline.ClusterNodes(ctx)
	now := pipeline.Time(ctx)
	info := pipeline.Info(ctx, "server")
	_, err := pipeline.Exec(ctx)
	if err != nil && nodes.Val() == "" {
		return driver.MemberReply{}, err
	}
	reply := driver.MemberReply{ClusterNodes: nodes.Val(), Now: now.Val(), ServerInfo: info.Val()}
	return reply, cmp.Or(nodes.Err(), now.Err())
}

// addrOf returns the address at which clients reach a member. CLUSTER SLOTS tells that best, since it follows
// cluster-preferred-endpoint-type. But it leaves out failed and new replicas, and masters without hash slots. Those
// are reached by name if the master of the hash slot is.
func (l *locator) addrOf(member driver.Member) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	isMember := func(listed redis.ClusterNode) bool { return member.ID != "" && listed.ID == member.ID }
	if i := slices.IndexFunc(l.members, isMember); i >= 0 {
		return l.members[i].Addr
	}
	// CLUSTER NODES puts no brackets around an IPv6 address.
	host, port, hasPort := strings.CutLast(member.Addr, ":")
	if !hasPort {
		return member.Addr
	}
	masterHost, _, _ := net.SplitHostPort(l.master)
	if member.Hostname != "" && net.ParseIP(masterHost) == nil {
		host = member.Hostname
	}
	return CompleteAddr(net.JoinHostPort(host, port), l.master)
}
