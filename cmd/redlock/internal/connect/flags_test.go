package connect

import (
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

// A suggested command runs in the same environment, so it must override a variable that the user has overridden.
func TestAdviceRepeatsAnEmptyFlag(t *testing.T) {
	require.Equal(t, "without variables", new(Flags).Advise("unlock"), "redlock unlock")
	t.Setenv("REDLOCK_NAMESPACE", "shop:")
	t.Setenv("REDLOCK_PREFIX", "lock:")
	require.Equal(t, "overridden", new(Flags).Advise("unlock"), "redlock unlock --namespace= --prefix=")
	fromVariables := Flags{Namespace: "shop:", Prefix: "lock:"}
	require.Equal(t, "inherited", fromVariables.Advise("init"), "redlock init --namespace=shop:")
}
