package servercheck

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// Query sends commands as one pipeline, and returns one value for each. If a command fails, Query
// also returns its error, and the values of the later commands are nil.
func Query(ctx context.Context, conn driver.Conn, commands ...[]any) ([]any, error) {
	return queryWithOptionalCommands(ctx, conn, len(commands), commands...)
}

// queryWithOptionalCommands is like Query, but only the first requiredCount commands must succeed. The value
// of a later command is nil if the server has refused it.
func queryWithOptionalCommands(ctx context.Context, conn driver.Conn, requiredCount int, commands ...[]any) ([]any, error) {
	results := make([]wire.Result, len(commands))
	values := make([]any, len(commands))
	err := conn.Do(ctx, commands, results)
	for i, result := range results {
		if IsStray(commands[i], result) {
			return values, nodeerror.ErrStrayReply
		}
	}
	for i, result := range results {
		values[i] = result.Value
		if i >= requiredCount && wire.HasResult(result) {
			continue
		}
		if result.Err != nil {
			return values, result.Err
		}
		if result.Value == nil {
			return values, cmp.Or(err, nodeerror.ErrNoReply)
		}
	}
	return values, nil
}

// RunID asks which server process is at the other end of a connection. The ID is empty if the
// server hides it.
func RunID(ctx context.Context, conn driver.Conn) (string, error) {
	values, err := Query(ctx, conn, []any{"info", "server"})
	return InfoField(fmt.Sprint(values[0]), "run_id"), err
}

// InfoField returns the value of a field in the text of INFO, or "" if the field is missing.
func InfoField(info, name string) string {
	for line := range strings.Lines(info) {
		if value, ok := strings.CutPrefix(line, name+":"); ok {
			return strings.TrimSpace(value)
		}
	}
	return ""
}
