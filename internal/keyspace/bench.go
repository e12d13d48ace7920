package keyspace

import "strconv"

// benchStem begins the part that "redlock bench" appends to the user's namespace. It starts with the library's
// prefix so that the documented ACL patterns cover it.
const benchStem = libraryPrefix + "bench:"

// BenchPrefix returns the text that makes the keys of "redlock bench" private.
func BenchPrefix(id string) string { return benchStem + id + ":" }

// ForBench returns a private namespace inside n for "redlock bench".
func (n Namespace) ForBench(id string) Namespace { return n + Namespace(BenchPrefix(id)) }

// ForBenchOnCluster is [Namespace.ForBench] for nodes that are hash slots.
//
// The documented ACL for a cluster requires [HashTagPrefix] directly after n, so the private part opens the hash tag
// itself, as in "{redlock:bench:ID:SALT{redlock:5397.1c87}". The salt returns the checksum to its initial value of 0 at
// the second brace. Every key therefore stays in the hash slot of its [SlotTag].
func (n Namespace) ForBenchOnCluster(id string) Namespace {
	stem := BenchPrefix(id)
	stemCRC := updateCRC16(0, stem)
	for salt := uint64(0); ; salt++ {
		digits := strconv.FormatUint(salt, 36)
		if updateCRC16(stemCRC, digits+"{") == 0 {
			return n + Namespace("{"+stem+digits)
		}
	}
}

// BenchPattern returns the glob pattern for the keys of all private namespaces whose ID begins with idPrefix.
func BenchPattern(idPrefix string) string { return "*" + benchStem + idPrefix + "*" }
