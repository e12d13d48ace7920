package keyspace

import (
	"cmp"
	"strings"

	"github.com/quorumlock/redlock/internal/limits"
)

// Space maps the names of one Locker's locks and semaphores to their keys.
type Space struct {
	// Namespace comes first in every key.
	Namespace Namespace
	// Prefix is the user's key prefix, which comes before every name. It may be empty.
	Prefix string
	// HookPrefix is what a hook of the application's client was seen to put before each key. It serves only for advice.
	HookPrefix string
}

// CheckLimits returns an error if the namespace or the key prefix is too long.
func (s Space) CheckLimits() error {
	return cmp.Or(
		limits.CheckLength("the namespace", string(s.Namespace), limits.NameBytes),
		limits.CheckLength("the key prefix", s.Prefix, limits.NameBytes))
}

// NamespaceFlag is [Namespace.Flag] for the namespace in which the command, which has no hooks, finds these keys.
func (s Space) NamespaceFlag() string { return (Namespace(s.HookPrefix) + s.Namespace).Flag() }

// Key returns the key of the lock with this name.
func (s Space) Key(name string) string { return string(s.Namespace) + s.Prefix + name }

// Name returns the name of the lock with this key. It is the reverse of Key.
func (s Space) Name(key string) string { return strings.TrimPrefix(key, s.Key("")) }

// IsReserved reports whether a lock with this name would overwrite the library's own data, in the
// Locker's namespace or in the default one.
func (s Space) IsReserved(name string) bool {
	return isReserved(s.Prefix+name) || isReserved(s.Key(name))
}

// Pattern returns the glob pattern for the keys of all locks whose names begin with namePrefix.
func (s Space) Pattern(namePrefix string) string { return globEscaper.Replace(s.Key(namePrefix)) + "*" }

// globEscaper quotes the characters that have a meaning in the patterns of SCAN.
var globEscaper = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`)

// readinessLockPrefix begins the names of the short-lived locks with which a Locker tests its nodes.
const readinessLockPrefix = libraryPrefix + "ready:"

// ProbeName returns the name of a lock that is taken only to test whether the nodes grant locks.
func ProbeName(random string) string { return readinessLockPrefix + random }

// IsProbeName reports whether a name was made by [ProbeName].
func IsProbeName(name string) bool { return strings.HasPrefix(name, readinessLockPrefix) }

// IsProbeKey is [IsProbeName] for a key whose prefix is not known.
func IsProbeKey(key string) bool { return strings.Contains(key, readinessLockPrefix) }
