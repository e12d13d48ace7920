package claim

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"regexp"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// metaSeparator stands between the random part of a value and the text of the option Meta.
const metaSeparator = ":"

// randomBytesPerValue gives a value its 160 random bits (R1).
const randomBytesPerValue = 20

// NewValue makes a value that no other claim has. It consists of the Locker's ID, a mark if the value is
// for a reader, 160 random bits (R1), and the Meta text if there is one.
func (r *Registry) NewValue(shared bool, meta string) string {
	var random [randomBytesPerValue]byte
	_, _ = rand.Read(random[:]) // crypto/rand.Read never fails.
	return formatValue(r.subscriptions.LockerID(), shared, random[:], meta)
}

// DowngradedValue returns the reader's value that replaces a writer's value in a Downgrade.
func DowngradedValue(writer string) string {
	return deriveValue(writer, "downgrade", true, MetaOf(writer))
}

// PlaceholderValue returns the value that replaces a holder's value for the rest of a MinHold. It includes the holder's
// Meta text, so that an operator can see who has left it.
func PlaceholderValue(holder string) string {
	meta := strings.TrimPrefix(MetaOf(holder)+", ended", ", ")
	return deriveValue(holder, "placeholder", protocol.IsReader(holder), meta)
}

// deriveValue computes a value from the value that it replaces, so that a ForceUnlock which has read the original can
// name the replacement too. The result is as unique as a random value, because a value is replaced at most once for each
// purpose.
func deriveValue(original, purpose string, shared bool, meta string) string {
	hash := sha256.Sum256([]byte(purpose + original))
	return formatValue(protocol.LockerIDOf(original), shared, hash[:randomBytesPerValue], meta)
}

func formatValue(lockerID string, shared bool, random []byte, meta string) string {
	value := append(make([]byte, 0, 64), lockerID...)
	if shared {
		value = append(value, protocol.ReaderMark...)
	}
	value = base64.RawURLEncoding.AppendEncode(value, random)
	if meta == "" {
		return string(value)
	}
	return string(value) + metaSeparator + meta
}

// LooksLikeReaderValue reports whether a text has the mark and the length of a reader's value that NewValue has made.
func LooksLikeReaderValue(text string) bool {
	return protocol.IsReader(text) && protocol.LooksLikeValue(strings.Replace(text, protocol.ReaderMark, "", 1))
}

// valueFormat matches the start of the values that every release has stored for a holder: the Locker's ID, the mark
// of a reader, and the random text. The script scan.lua selects candidates by the same pattern.
var valueFormat = regexp.MustCompile(`^[\w-]{11}~?[\w-]{27}(:|$)`)

// taggedID matches a UUID or a 128-bit hash with a short tag, as in "u_<uuid>" or "order_<md5>", before any colon. Such
// application data can also match valueFormat, whereas fewer than one in 10^15 random values match taggedID.
var taggedID = regexp.MustCompile(`^[^:]*([[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}|[_-][[:xdigit:]]{32})`)

// HasValueFormat reports whether a key's content has the format of a holder's value. It checks the alphabet as well as
// the length, because any other content may be application data, which must not be shown.
func HasValueFormat(content string) bool {
	return valueFormat.MatchString(content) && !taggedID.MatchString(content)
}

// IsOwnContent reports whether this library has written the content of a key, whose remaining lifetime is left. Every
// lock has an expiry, so a key without one is application data even if it resembles a lock.
func IsOwnContent(content string, left time.Duration) bool {
	return left >= 0 && (HasValueFormat(content) || protocol.IsMarker(content))
}

// MetaOf returns the Meta text of a value. It returns "" if the value has none, or was not made by this library.
func MetaOf(value string) string {
	if !HasValueFormat(value) {
		return ""
	}
	_, meta, _ := strings.Cut(value, metaSeparator)
	return meta
}

// NewSuffix makes the random part that a handoff adds to the value of a waiter.
func NewSuffix() string {
	var random [protocol.SuffixLength * 3 / 4]byte
	_, _ = rand.Read(random[:]) // crypto/rand.Read never fails.
	return base64.RawURLEncoding.EncodeToString(random[:])
}
