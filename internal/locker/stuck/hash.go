package stuck

import "hash/maphash"

// hash stands for a key or a value, so that the memory does not depend on their length.
type hash uint64

var hashSeed = maphash.MakeSeed()

func hashOf[T comparable](content T) hash { return hash(maphash.Comparable(hashSeed, content)) }

func hashesOf(values []string) []hash {
	hashes := make([]hash, len(values))
	for i, value := range values {
		hashes[i] = hashOf(value)
	}
	return hashes
}
