package leader

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlocktest"
)

// irregularCommands has an example of each command whose keys COMMAND does not describe as a range. The keys are k1,
// k2 and k3.
var irregularCommands = []string{
	"BLMPOP 0 2 k1 k2 LEFT",
	"BZMPOP 0 2 k1 k2 MIN",
	"GEORADIUS k1 0 0 1 km",
	"GEORADIUS k1 0 0 1 km ASC store k2",
	"GEORADIUSBYMEMBER k1 store 1 km STOREDIST k2",
	"LMPOP 2 k1 k2 LEFT COUNT 1",
	"MEMORY USAGE k1 SAMPLES 1",
	"MIGRATE host 1 k1 0 1000",
	"MIGRATE host 1  0 1000 COPY KEYS k1 k2",
	"MSETEX 2 k1 a k2 b EX 10",
	"OBJECT ENCODING k1",
	"SINTERCARD 2 k1 k2 LIMIT 1",
	"SORT k1 ALPHA",
	"SORT k1 LIMIT 0 1 STORE k2",
	"SORT k1 BY store STORE k2",
	"SORT k1 STORE k3 STORE k2",
	"SORT_RO k1 ALPHA",
	"XGROUP CREATE k1 group 0",
	"XINFO STREAM k1 FULL",
	"XREAD COUNT 1 STREAMS k1 k2 0 0",
	"XREADGROUP GROUP streams consumer STREAMS k1 k2 > >",
	"ZDIFF 2 k1 k2 WITHSCORES",
	"ZDIFFSTORE k1 2 k2 k3",
	"ZINTER 2 k1 k2 WITHSCORES",
	"ZINTERCARD 2 k1 k2 LIMIT 1",
	"ZINTERSTORE k1 2 k2 k3 WEIGHTS 1 2",
	"ZMPOP 2 k1 k2 MIN",
	"ZUNION 2 k1 k2 WITHSCORES",
	"ZUNIONSTORE k1 2 k2 k3 WEIGHTS 1 2",
}

func splitCommand(text string) (command []any) {
	for word := range strings.SplitSeq(text, " ") {
		command = append(command, word)
	}
	return command
}

// commandKeys agrees with the server on the keys of every data command that a script can execute. A failure on a newer
// server means that commandKeys must learn a new command. That is a maintainer's task, so the default suite skips it.
func TestCommandKeysAgreeWithTheServer(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	redlocktest.RequireServer(t)
	ctx := t.Context()
	client := redlocktest.New(t, 1, redlocktest.Processes()).Node(0).Client()
	commands, err := client.Command(ctx).Result()
	require.NoError(t, err)

	for _, text := range irregularCommands {
		command := splitCommand(text)
		name := strings.ToLower(command[0].(string))
		if commands[name] == nil {
			continue // The server predates this command.
		}
		want, err := client.CommandGetKeys(ctx, command...).Result()
		require.NoError(t, err)
		require.Equal(t, text, fmt.Sprint(commandKeys(command)), fmt.Sprint(want))
	}

	compared := 0
	for name, info := range commands {
		hasExample := slices.ContainsFunc(irregularCommands, func(text string) bool {
			return strings.HasPrefix(text, strings.ToUpper(name)+" ")
		})
		isExcluded := slices.ContainsFunc(info.Flags, func(flag string) bool {
			return flag == "noscript" || flag == "admin" || flag == "module"
		})
		isDataCommand := slices.Contains(info.Flags, "write") || slices.Contains(info.Flags, "readonly")
		switch {
		case hasExample || isExcluded || !isDataCommand || info.Arity == 1:
		case slices.Contains(info.Flags, "movablekeys"):
			t.Errorf("%s has movable keys: add it to irregularCommands", name)
		default:
			command, want := exampleOf(info)
			require.Equal(t, name, fmt.Sprint(commandKeys(command)), fmt.Sprint(want))
			compared++
		}
	}
	if compared < 100 {
		t.Errorf("only %d commands were compared", compared)
	}
}

// exampleOf returns a command with numbered arguments, and the keys that the server's description selects among them.
func exampleOf(info *redis.CommandInfo) (command []any, keys []string) {
	const length = 7
	command = splitCommand(strings.Replace(info.Name, "|", " ", 1)) // Newer versions of go-redis also list subcommands.
	for position := len(command); position < length; position++ {
		command = append(command, position)
	}
	last := int(info.LastKeyPos)
	if last < 0 {
		last += length
	}
	for position := int(info.FirstKeyPos); position > 0 && position <= last; position += int(info.StepCount) {
		keys = append(keys, fmt.Sprint(position))
	}
	return command, keys
}

// The server rejects a truncated or miscounted command, so commandKeys only has to return arguments of the command.
func TestCommandKeysOfMalformedCommands(t *testing.T) {
	malformed := []string{"ZUNION -1 k1", "ZUNION 99 k1", "ZUNION x k1", "BITOP AND", "BLPOP k1", "RENAME k1", "MSET k1"}
	for _, text := range slices.Concat(irregularCommands, malformed) {
		command := splitCommand(text)
		for length := range len(command) + 1 {
			for _, key := range commandKeys(command[:length]) {
				require.Equal(t, fmt.Sprint(command[:length], " contains ", key), slices.Contains(command[:length], any(key)), true)
			}
		}
	}
}

// A key is converted to the text that go-redis sends for it.
func TestCommandKeysOfOtherTypes(t *testing.T) {
	ctx := t.Context()
	client := redlocktest.New(t, 1).Node(0).Client()
	for _, key := range []any{
		"text", []byte("bytes"), new("pointer"), (*string)(nil), 42, uint64(43), new(44),
		netip.MustParseAddr("127.0.0.1"), net.IP{127, 0, 0, 2},
	} {
		command := []any{[]byte("set"), key, "found"}
		require.NoError(t, client.Do(ctx, command...).Err())
		require.Equal(t, fmt.Sprintf("the value of the %T key", key), client.Get(ctx, commandKeys(command)[0]).Val(), "found")
	}
}
