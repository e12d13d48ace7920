package cleanenv

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

// printEnvironment is the variable that makes the test binary print its environment instead of running the tests.
const printEnvironment = "REDLOCK_TEST_PRINT_ENVIRONMENT"

func TestMain(m *testing.M) {
	if os.Getenv(printEnvironment) != "" {
		fmt.Println(strings.Join(os.Environ(), "\n"))
		return
	}
	m.Run()
}

func TestEnvironmentOfATestBinary(t *testing.T) {
	settings := []string{
		"REDLOCK_NODES=a", "REDLOCK_CHAOS_NODES=a", "REDLOCK_CHAOS_PART=a", "REDLOCK_TOKEN=1", "REDLOCK_PORTS=1",
		"REDLOCK_FUTURE_SETTING=a", "REDISCLI_AUTH=a", "PGHOST=a", "MYSQL_HOST=a", "COMPOSE_PROFILES=a",
		"redlock_namespace=a",
	}
	alwaysKept := []string{
		"REDLOCK_TEST_SLOW=1", "REDLOCK_MUTANT=1", "REDLOCK_MUTANT_LUA=a", "REDLOCK_REACHED=a", "REDLOCK_CONTROL=a",
		"REDLOCK_CONTROL_WALL_STEP=1s", "REDLOCK_CHAOS_DIR=a", "REDLOCK_IMAGE=a", "OTHER=a",
	}
	for _, c := range []struct {
		name          string
		inherited     []string
		keepsSettings bool
	}{
		{name: "started by a developer"},
		{name: "started by another test binary", inherited: []string{clearedBy + "=/other.test"}},
		{name: "started by its own test", inherited: os.Environ(), keepsSettings: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			self, err := os.Executable()
			require.NoError(t, err)
			child := exec.CommandContext(t.Context(), self)
			child.Env = slices.Concat(c.inherited, settings, alwaysKept, []string{printEnvironment + "=1"})
			output, err := child.Output()
			require.NoError(t, err)
			environment := strings.Split(string(output), "\n")
			for _, variable := range settings {
				require.Equal(t, variable+" is kept", slices.Contains(environment, variable), c.keepsSettings)
			}
			for _, variable := range alwaysKept {
				require.Equal(t, variable+" is kept", slices.Contains(environment, variable), true)
			}
		})
	}
}
