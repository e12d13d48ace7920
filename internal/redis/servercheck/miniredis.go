package servercheck

import (
	"context"
	"regexp"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
)

// unsupportedSection matches how miniredis refuses a section of INFO. Redis answers with an empty text instead.
var unsupportedSection = regexp.MustCompile(`section \(\w+\) is not supported`)

// serverNameProbe returns the name that a server gives itself. Redis allows no HELLO in a script, but miniredis does.
// A script reaches the server that has the locks, whatever a proxy answers, and leaves the connection's protocol alone.
// The result is empty if INFO works, because the nodes of redlocktest are built on miniredis and keep their guard.
const serverNameProbe = `if type(redis.pcall('INFO', 'server')) == 'string' then
  return ''
end
return redis.call('HELLO', '2')[2]`

// MiniredisName is the reply of miniredis to [AskServerName].
const MiniredisName = "miniredis"

// AskServerName returns the command that runs serverNameProbe.
func AskServerName() []any { return []any{"eval", serverNameProbe, 0} }

// isUnsupportedSection reports whether an INFO command has failed as it does on miniredis.
func isUnsupportedSection(err error) bool {
	return err != nil && unsupportedSection.MatchString(err.Error())
}

// DescribeAfterMiniredis is [Describe] for an address that has led to miniredis before. It spares that server INFO stats,
// on which miniredis panics if the test is closing it at that moment.
func DescribeAfterMiniredis(ctx context.Context, conn driver.Conn, rules *protocol.Rules) (Description, error) {
	_, err := RunID(ctx, conn)
	if isUnsupportedSection(err) {
		return describeLikelyMiniredis(ctx, conn)
	}
	if err != nil {
		return Description{}, explainRefusedInfo(err)
	}
	return Describe(ctx, conn, rules)
}

// describeLikelyMiniredis describes a server that refuses INFO as miniredis does, which is always a master, has all
// commands that locks need, and never evicts keys. Since miniredis gets no restart guard, the wording of an error is
// not proof enough: the server must also give that name.
func describeLikelyMiniredis(ctx context.Context, conn driver.Conn) (Description, error) {
	values, err := Query(ctx, conn, AskServerName())
	if !nodeerror.ServerReplied(err) {
		return Description{}, err
	}
	return Description{IsMaster: true, IsMiniredis: values[0] == MiniredisName}, nil
}
