package keyspace

import "strings"

// NodeSpace maps the keys of a fleet to those on one of its nodes.
//
// Usually the two are the same. A node that is a hash slot has its hash tag after the namespace of every key
// and channel. Only requests on the wire carry the tag, so that all nodes get the same requests.
type NodeSpace struct {
	// HookPrefix is what a hook of the application's client puts before each key. On the node it is a part of the
	// namespace.
	HookPrefix string
	Namespace  Namespace
	// HashTag is the [SlotTag] of the node, or empty if the node is a master.
	HashTag string
}

// Prefix returns what begins every key and channel on the node.
func (s NodeSpace) Prefix() string { return s.HookPrefix + string(s.Namespace) + s.HashTag }

// NamespaceOnNode returns the namespace in which a client without the hook, such as the command, finds the node's keys.
func (s NodeSpace) NamespaceOnNode() Namespace { return Namespace(s.HookPrefix) + s.Namespace }

// RenamesKeys reports whether the keys on the node differ from those of the fleet.
func (s NodeSpace) RenamesKeys() bool { return s.HookPrefix != "" || s.HashTag != "" }

// Qualify is [Namespace.Qualify] for this node.
func (s NodeSpace) Qualify(name string) string { return s.Prefix() + name }

// ToNode returns the key under which the node keeps a lock, given the result of [Space.Key].
func (s NodeSpace) ToNode(key string) string {
	return replacePrefix(key, string(s.Namespace), s.Prefix())
}

// FromNode is the reverse of [NodeSpace.ToNode].
func (s NodeSpace) FromNode(key string) string {
	return replacePrefix(key, s.Prefix(), string(s.Namespace))
}

// PatternToNode is [NodeSpace.ToNode] for the result of [Space.Pattern].
func (s NodeSpace) PatternToNode(pattern string) string {
	escaped := globEscaper.Replace(string(s.Namespace))
	return replacePrefix(pattern, escaped, globEscaper.Replace(s.HookPrefix)+escaped+s.HashTag)
}

func replacePrefix(text, oldPrefix, newPrefix string) string {
	if oldPrefix == newPrefix {
		return text
	}
	return newPrefix + strings.TrimPrefix(text, oldPrefix)
}
