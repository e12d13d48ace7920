package servercheck

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
)

// failoverLagMargin is added to the lag that a master's settings allow. A master takes writes for up to a second
// longer than that, and the clocks of a master and its replicas may differ a little.
const failoverLagMargin = 2 * time.Second

// FailoverLag returns how long a master behind Sentinel may continue granting locks that its replica never receives.
// The quarantine of a promoted replica is longer by that time, so that those grants have expired (R9). If the master's
// settings do not limit the lag, no quarantine is long enough, and FailoverLag returns an error.
func FailoverLag(ctx context.Context, conn driver.Conn) (time.Duration, error) {
	values, err := Query(ctx, conn,
		[]any{"config", "get", "min-replicas-to-write"},
		[]any{"config", "get", "min-replicas-max-lag"})
	if err != nil {
		return 0, fmt.Errorf("cannot read the configuration of the Sentinel-managed master (the ACL user also needs "+
			"+config|get): %w", err)
	}
	const advice = "set min-replicas-to-write to 1 or more and min-replicas-max-lag to a few seconds, " +
		"on the master and its replicas, which must run Redis 6.2.7 or later, or Valkey"
	if parseConfigGetNumber(values[0]) < 1 {
		return 0, nodeerror.UnsafeServer(
			"this Sentinel-managed master would continue to grant locks during a network partition", advice)
	}
	maxLagSeconds := parseConfigGetNumber(values[1])
	if maxLagSeconds < 1 {
		return 0, nodeerror.UnsafeServer("this Sentinel-managed master has no limit on replication lag", advice)
	}
	return time.Duration(maxLagSeconds)*time.Second + failoverLagMargin, nil
}

// parseConfigGetNumber returns the number in a result of CONFIG GET, which is a name and a value, or else 0.
func parseConfigGetNumber(result any) int {
	nameAndValue, _ := result.([]any)
	if len(nameAndValue) != 2 {
		return 0
	}
	number, _ := strconv.Atoi(fmt.Sprint(nameAndValue[1]))
	return number
}
