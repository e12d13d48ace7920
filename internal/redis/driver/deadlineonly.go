package driver

import "context"

// WithDeadlineOnly marks a context whose deadline is the only time limit of [Conn.Do]. With any other context, a
// client may also give up when a single round trip takes a node timeout.
func WithDeadlineOnly(ctx context.Context) context.Context {
	return context.WithValue(ctx, deadlineOnlyKey{}, true)
}

// IsDeadlineOnly reports whether ctx descends from the result of [WithDeadlineOnly].
func IsDeadlineOnly(ctx context.Context) bool { return ctx.Value(deadlineOnlyKey{}) != nil }

type deadlineOnlyKey struct{}

// Interrupter is a Client that can end a wait for a reply before its deadline.
type Interrupter interface {
	// Interrupt makes the [Conn.Do] that has written last time out now. It does not block.
	Interrupt()
}

// HandshakeLimiter is a Client that begins no second TLS handshake with a server while the first is unanswered. It can
// tell without a handshake that its address still leads to the same server.
type HandshakeLimiter interface {
	// AllowRepeatedHandshake exempts the next dial from that limit. It does not block.
	AllowRepeatedHandshake()
	// DialAnotherServer returns true if a connection is ready for the next [Client.Connect]. It makes one only if the
	// address leads to another server than at the last dial. It takes at most two node timeouts; a slower dial
	// continues in the background, and a later call reports its connection.
	DialAnotherServer() bool
}
