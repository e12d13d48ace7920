package servercheck

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

// constantConn answers every command with err, or with 0 if err is nil.
type constantConn struct{ err error }

func (constantConn) Close(bool) {}

func (c constantConn) Do(_ context.Context, _ [][]any, results []wire.Result) error {
	results[0] = wire.Result{Value: 0, Err: c.err}
	return c.err
}

func TestCheckVersionRejectsOnlyUnsupportedFeatures(t *testing.T) {
	t.Parallel()
	syntaxError := errors.New("ERR syntax error")
	both := protocol.Rules{Guard: true, Fencing: true}
	for _, c := range []struct {
		version string
		rules   protocol.Rules
		zaddErr error
		// wantText is a substring of the expected ErrConfig, or empty if the server is usable.
		wantText string
	}{
		{"6.0.20", both, syntaxError, "Redis 6.0.20, but fencing tokens require ZADD GT"},
		{"6.0.20", protocol.Rules{Fencing: true}, syntaxError, "WithoutFencing"},
		{"6.0.20", protocol.Rules{Guard: true}, syntaxError, ""},
		{"5.0.14", both, syntaxError, "require ZADD GT"},
		{"5.0.14", protocol.Rules{Guard: true}, syntaxError, ""},
		{"4.0.14", protocol.Rules{Guard: true}, syntaxError, "a version that allows scripts to write after calling TIME"},
		{"4.0.14", protocol.Rules{Fencing: true}, syntaxError, "a version that allows scripts to write after calling TIME"},
		{"4.0.14", protocol.Rules{}, syntaxError, ""},
		// Another implementation reports an old version, but has the command.
		{"4.0.0", both, nil, ""},
		// These versions are accepted without probing ZADD.
		{"6.2.0", both, syntaxError, ""},
		{"10.0.0", both, syntaxError, ""},
		{"", both, syntaxError, ""},
	} {
		err := Description{version: c.version}.CheckVersion(t.Context(), constantConn{c.zaddErr}, &c.rules)
		what := fmt.Sprintf("%q with %+v gives %v", c.version, c.rules, err)
		require.Equal(t, what, err == nil, c.wantText == "")
		require.Equal(t, what, errors.Is(err, nodeerror.ErrConfig), c.wantText != "")
		require.Equal(t, what, strings.Contains(fmt.Sprint(err), c.wantText), true)
	}
}

func TestCheckVersionReturnsUnrelatedErrorsUnchanged(t *testing.T) {
	t.Parallel()
	loading := errors.New("LOADING the dataset")
	err := Description{version: "4.0.0"}.CheckVersion(t.Context(), constantConn{loading}, &protocol.Rules{Fencing: true})
	require.Equal(t, "error", err, loading)
}
