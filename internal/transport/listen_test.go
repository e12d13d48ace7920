package transport

import (
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// To stop works at once in any state, and leaves nothing.
func TestListenStops(t *testing.T) {
	t.Parallel()
	for name, lines := range map[string][]string{
		"up": {"sleep 1s"}, "at once": nil, "down": {"kill", "sleep 1s"}, "cut": {"cut", "sleep 50ms"}, "hung": {"pause", "sleep 50ms"},
	} {
		simulated(t, func(s *subject) {
			for _, line := range append([]string{"listen"}, lines...) {
				s.try(line) // do would let it subscribe first
			}
			s.unlisten()
			s.locked(func() {
				if s.resting != nil { // it would wait for more work
					close(s.resting.wake)
					s.resting = nil
				}
			})
			began := time.Now()
			s.workers.Wait()
			want(s.t, name+": time to end", time.Since(began), 0)
			s.unlisten()
		})
	}
}

func TestWhichClientsListen(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s.another("", func(o *redis.Options) { // go-redis does not accept this a second time
			o.MaintNotificationsConfig = &maintnotifications.Config{
				Mode: maintnotifications.ModeEnabled, EndpointType: maintnotifications.EndpointTypeNone,
			}
		}).do("listen -> none")
		cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{s.server.Addr()}, Dialer: s.wire.dial})
		defer cluster.Close() // otherwise the garbage collector does, outside the bubble
		s.of(cluster, "").do("listen -> deaf")
		s.another("wrap=interface").do("listen -> deaf")
	})
}

// message writes a message as tell in queue.lua does.
func message(parts ...string) (text string) {
	for _, p := range parts {
		text += fmt.Sprint(len(p), ":", p)
	}
	return text
}

// Texts that queue.lua does not write are refused, since anybody can publish anything.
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
		_, ok := parseMessage(text)
		want(t, text+" is read", ok, false)
	}
}

// Any text is read without a panic, and every message reads as it was written.
func FuzzMessage(f *testing.F) {
	f.Add(message("17", "granted", "k", "v", "5", "60000|w"), "k", "v", uint64(5))
	f.Add(message("17", "granted", "k", "v", "5", "", "16"), "k", "v", uint64(2))
	f.Add("9223372036854775807:x", "", ":", uint64(1)<<63)
	f.Add("-1:1:1:1:1:1:", "k:1\r\n", "\x00:", uint64(0))
	f.Fuzz(func(t *testing.T, s, key, value string, n uint64) {
		read, _ := parseMessage(s)
		for _, m := range []Message{read, {n, MessageKind(s), key, value, n / 2, s + "|", n / 3}} {
			text := message(fmt.Sprint(m.At), string(m.Kind), m.Key, m.Value, fmt.Sprint(m.Token), m.Next)
			again, ok := parseMessage(text + message(fmt.Sprint(m.Rival)))
			want(t, "it is read", ok, true)
			want(t, "message", again, m)
			m.Rival = 0
			again, ok = parseMessage(text)
			want(t, "it is read without a rival", ok, true)
			want(t, "message without a rival", again, m)
		}
	})
}
