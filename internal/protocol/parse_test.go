package protocol

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
)

func TestMalformedEpochs(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"", "x", "|||||", "ab|1|2|3|4", "ab|1|2|3|4|5|6", "AB|1|2|3|4|", "ab|99999999999999999999|2|3|4|", "ab|9223372036854775807|2|3|4|",
	} {
		_, ok := ParseEpoch(text)
		require.Equal(t, text+" is read", ok, false)
	}
}

func TestRecordedTTLs(t *testing.T) {
	t.Parallel()
	until := time.UnixMilli(5000)
	for member, wanted := range map[string]RecordedTTL{
		"30000":   {TTL: 30 * time.Second, Until: until},
		"30000.0": {TTL: 30 * time.Second, IsOfLongLocks: true, Until: until},
		"x":       {Until: until},
	} {
		require.Equal(t, member, ParseRecordedTTL(member, 5000), wanted)
	}
	recorded := RecordedTTL{Until: until}
	require.Equal(t, "it has ended in its last millisecond", recorded.HasEnded(until.Add(time.Millisecond-1)), false)
	require.Equal(t, "it has ended afterwards", recorded.HasEnded(until.Add(time.Millisecond)), true)
}

// message writes a message as publish in messages.lua does.
func message(parts ...string) (text string) {
	for _, p := range parts {
		text += fmt.Sprint(len(p), ":", p)
	}
	return text
}

// Texts that messages.lua does not write are refused, since anybody can publish anything.
func TestMalformedMessages(t *testing.T) {
	t.Parallel()
	good := message("17", "granted", "k", "v", "5", "60000|w")
	bad := []string{
		good + "0:", good + "x", "-1:" + good, "99999999999999999999:" + good, ":" + good, "2", "granted",
		message("x", "granted", "k", "v", "5", ""), message("17", "granted", "k", "v", "x", ""),
		message("17", "granted", "k", "v", "-1", ""), message("", "", "", "", "", ""),
		message("17", "granted", "k", "v", "5"), message("17", "granted", "k", "v", "5", "", ""),
		good + message("x"), good + message("-1"), good + message("7", "7"), good + "2:7",
	}
	for i := range good {
		bad = append(bad, good[:i])
	}
	for _, text := range bad {
		_, ok := ParseMessage(text)
		require.Equal(t, text+" is read", ok, false)
	}
}

// Any text is read without a panic, and every message reads as it was written.
func FuzzMessage(f *testing.F) {
	f.Add(message("17", "granted", "k", "v", "5", "60000|w"), "k", "v", uint64(5))
	f.Add(message("17", "granted", "k", "v", "5", "", "16"), "k", "v", uint64(2))
	f.Add(message("17", "idle", "k", "v", "2", "60000|v"), "k", "v", uint64(2))
	f.Add("9223372036854775807:x", "", ":", uint64(1)<<63)
	f.Add("-1:1:1:1:1:1:", "k:1\r\n", "\x00:", uint64(0))
	f.Fuzz(func(t *testing.T, s, key, value string, n uint64) {
		read, _ := ParseMessage(s)
		for _, m := range []Message{read, {At: n, Kind: MessageKind(s), Key: key, Value: value, Token: n / 2, Next: s + "|", Rival: n / 3}} {
			number := fmt.Sprint(m.Token)
			if m.Kind == MessageIdle || m.Kind == MessageLongIdle {
				m.Token = 0
				number = fmt.Sprint(uint64(m.FreeSlots))
			}
			text := message(fmt.Sprint(m.At), string(m.Kind), m.Key, m.Value, number, m.Next)
			again, ok := ParseMessage(text + message(fmt.Sprint(m.Rival)))
			require.Equal(t, "it is read", ok, true)
			require.Equal(t, "message", again, m)
			m.Rival = 0
			again, ok = ParseMessage(text)
			require.Equal(t, "it is read without a rival", ok, true)
			require.Equal(t, "message without a rival", again, m)
		}
	})
}
