package transport

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// These tests read lists that take several pages, which the notation of the scenarios cannot express (R11, R19).

// pagedList is a list of long locks or of placeholders, to which add gives entries with the value "mine".
type pagedList struct {
	*nodeFixture
	key    string
	read   protocol.ReadLongLocks
	expiry int64
}

func newPagedList(f *nodeFixture, ofPlaceholders bool) *pagedList {
	list := &pagedList{nodeFixture: f.newNode("guard"), key: "redlock:long", expiry: time.Now().Add(time.Hour).UnixMilli()}
	if ofPlaceholders {
		list.key = "redlock:placeholders"
		list.read.Placeholders = true
	}
	list.run("vouch -> granted")
	return list
}

func listEntry(key string) string { return fmt.Sprintf("%d:%smine", len(key), key) }

// add lists the keys with one expiry, and returns them in the order of the list.
func (l *pagedList) add(expiry int64, keys ...string) []string {
	command := []any{"ZADD", l.key}
	for _, key := range keys {
		command = append(command, expiry, listEntry(key))
	}
	l.mustCommand(command...)
	return slices.SortedFunc(slices.Values(keys), func(a, b string) int { return strings.Compare(listEntry(a), listEntry(b)) })
}

// requirePage reads the next page, and compares its keys and whether it is the last.
func (l *pagedList) requirePage(want []string, isLast bool) protocol.LongLockPage {
	l.t.Helper()
	reply := l.sendShared(l.read.Request())()
	require.NoError(l.t, reply.Err)
	page := protocol.LongLockPageOf(&reply)
	require.Equal(l.t, "the size of the page", len(page.Locks), len(want))
	for i, lock := range page.Locks {
		require.Equal(l.t, fmt.Sprint("key ", i), lock.Key, want[i])
	}
	require.Equal(l.t, "the page is the last", page.Cursor == "", isLast)
	l.read.Cursor = page.Cursor
	return page
}

// binaryKeys returns keys of one length. Their suffixes include zero bytes, invalid UTF-8, and letters that a locale
// would sort differently.
func binaryKeys(prefix string, count int) (keys []string) {
	for i := range count {
		keys = append(keys, prefix+string([]byte{byte(i), byte(i >> 8)}))
	}
	return keys
}

// The last entry of the first page is the cursor. No change to it or to earlier entries may hide a later entry.
func TestPagesDivideEntriesWithOneExpiry(t *testing.T) {
	t.Parallel()
	const size = protocol.LongLocksPerPage
	for name, change := range map[string]func(l *pagedList, keys []string) (secondPage []string){
		"entries are released": func(l *pagedList, keys []string) []string {
			l.mustCommand("ZREM", l.key, listEntry(keys[0]), listEntry(keys[size-1]))
			return keys[size:]
		},
		"entries are extended": func(l *pagedList, keys []string) []string {
			extended := l.add(l.expiry+1, keys[0], keys[size-1])
			return slices.Concat(keys[size:], extended)
		},
		"entries are added": func(l *pagedList, keys []string) []string {
			l.add(l.expiry-1, "earlier")
			// The cursor's entry is a prefix of this entry, which has the same key and a longer value.
			l.mustCommand("ZADD", l.key, l.expiry, listEntry(keys[size-1])+"\x00")
			return keys[size-1:]
		},
	} {
		t.Run(name, func(t *testing.T) {
			runSimulatedAndReal(t, func(f *nodeFixture) {
				list := newPagedList(f, false)
				keys := list.add(list.expiry, binaryKeys("k", size+300)...)
				list.requirePage(keys[:size], false)
				list.requirePage(change(list, keys), true)
			})
		})
	}
}

func TestPagesOfPlaceholdersOmitExpiredEntries(t *testing.T) {
	t.Parallel()
	const size = protocol.LongLocksPerPage
	runSimulatedAndReal(t, func(f *nodeFixture) {
		list := newPagedList(f, true)
		list.add(1, "expired")
		keys := list.add(list.expiry, binaryKeys("k", 2*size)...)
		list.requirePage(keys[:size], false)
		list.requirePage(keys[size:], true)
	})
}

// The names are so long that a page is full in the middle of the script's first step, of 25 entries.
func TestPagesDivideLongNamesWithACommonPrefix(t *testing.T) {
	t.Parallel()
	runSimulatedAndReal(t, func(f *nodeFixture) {
		list := newPagedList(f, false)
		keys := list.add(list.expiry, binaryKeys(strings.Repeat("k", protocol.LongLockPageBytes/20), 41)...)
		list.requirePage(keys[:20], false)
		list.requirePage(keys[20:40], false)
		list.requirePage(keys[40:], true)
	})
}

func TestEachPageHasTheRequestedSize(t *testing.T) {
	t.Parallel()
	const entryBytes = len("k00mine")
	runSimulatedAndReal(t, func(f *nodeFixture) {
		list := newPagedList(f, false)
		keys := list.add(list.expiry, binaryKeys("k", 60)...)
		list.read.MaxBytes = 1
		list.requirePage(keys[:1], false)
		list.read.MaxBytes = 30 * entryBytes
		require.Equal(f.t, "unread entries", list.requirePage(keys[1:31], false).Unread, 29)
		list.read.MaxBytes = 28*entryBytes + 1
		list.requirePage(keys[31:], true)
	})
}
