package keyspace

import (
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

func TestAdviceCanBePastedIntoAShell(t *testing.T) {
	t.Parallel()
	for name, argument := range map[string]string{"job": " job", "-job": " -- -job", "it's": ` 'it'\''s'`} {
		require.Equal(t, name, NameArgument(name), argument)
	}
	require.Equal(t, "escapes", Namespace("a\t~ \\\u200bb").Flag(), ` --namespace=$'a\011~ \134\342\200\213b'`)
}

// A slot is one permit of a semaphore, with a key such as "{s}:permit:1". ParseSlot returns any other key unchanged.
func TestParseSlotRejectsSimilarKeys(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"{s}:permit:", "{s}:permit", "{s}:permit1", "{s}:permit:1a", "{s}:permit:x1", "{s}:permits:1", "s:permit:1", "{s}:1"} {
		family, _, isSlot := ParseSlot(key)
		require.Equal(t, key+" is a slot", isSlot, false)
		require.Equal(t, "family", family, key)
		require.Equal(t, "the family of its queue and token counter", Family(key), key)
	}
}
