package servercheck

import (
	"context"
	"fmt"
	"strings"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
)

// CheckVersion returns an error if the server is too old for a client with these rules. Fencing tokens need
// ZADD GT of Redis 6.2. The restart guard needs scripts that may write after TIME, which Redis 5 allows.
func (d Description) CheckVersion(ctx context.Context, conn driver.Conn, rules *protocol.Rules) error {
	var lack string
	switch {
	case isOlderThan(d.version, 5, 0) && (rules.Guard || rules.Fencing):
		lack = "but the restart guard and fencing tokens require a version " +
			"that allows scripts to write after calling TIME"
	case isOlderThan(d.version, 6, 2) && rules.Fencing:
		lack = "but fencing tokens require ZADD GT, added in Redis 6.2 (WithoutFencing disables them)"
	default:
		return nil
	}
	// Other implementations may report an old version and yet have the newer commands. With XX and
	// GT -inf, this command can neither add a member nor change one.
	counters := protocol.NodeSpaceOf(rules).Qualify(keyspace.Counters)
	_, err := Query(ctx, conn, []any{"zadd", counters, "XX", "GT", "-inf", ""})
	if err == nil || !strings.Contains(err.Error(), "syntax error") {
		return err
	}
	return nodeerror.UnsafeServer(fmt.Sprintf("the server is Redis %s, %s", d.version, lack),
		"use Redis 7 or later, or Valkey")
}

// isOlderThan compares a version such as "6.0.16" with a release. A version that cannot be read is not older.
func isOlderThan(version string, releaseMajor, releaseMinor int) bool {
	var major, minor int
	if _, err := fmt.Sscanf(version, "%d.%d", &major, &minor); err != nil {
		return false
	}
	return major < releaseMajor || (major == releaseMajor && minor < releaseMinor)
}
