package keyspace

import "strings"

// Placement says which keys of a node are known to be on one server, so that a script may use them together.
type Placement int32

const (
	// OneServer is the placement of a node that has all its keys on one server.
	OneServer Placement = iota
	// ByHashTag is the placement of a Redis Cluster or a Ring, which keep the keys with one {tag} together.
	ByHashTag
	// ByProxy is the placement of a proxy such as twemproxy. It sends a script to the server of the first key, and
	// does not tell whether the other keys belong there.
	ByProxy
)

// KeepsTogether reports whether two keys are certain to be on the same server.
func (p Placement) KeepsTogether(a, b string) bool {
	switch p {
	case OneServer:
		return true
	case ByHashTag:
		return hashedPart(a) == hashedPart(b)
	}
	return a == b
}

// hashedPart returns the part of a key that chooses its server: its hash tag, or else all of it.
func hashedPart(key string) string {
	if !hasHashTag(key) {
		return key
	}
	_, afterBrace, _ := strings.Cut(key, "{")
	tag, _, _ := strings.Cut(afterBrace, "}")
	return tag
}
