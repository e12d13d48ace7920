package display

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/excerpt"
	"github.com/quorumlock/redlock/internal/keyspace"
)

// A password is hidden however it is quoted, and wherever a page would cut or wrap it.
func TestRedacting(t *testing.T) {
	const url = "redis://u:a long \"secret\"\t\u202e that is wider than the page@h"
	var out strings.Builder
	stream := Redacting(&out, []string{"redis://u:a@", "--name=" + url, "redis://u:a@b@h", "user:alice@example.com"})
	fmt.Fprintf(stream, "%s %q redis://u:a@b@h user:alice@example.com\n", url, url)
	page := &Page{Out: stream, Width: 20}
	page.Line(Bold.Sprintf("%s is free", url))
	page.Paragraph(Span{}, url, 0)
	const want = "[hidden] \"[hidden]\" [hidden] user:alice@example.com\n[hidden] is free\n  [hidden]\n"
	if out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}

// The advice of doctor repeats --prefix and --namespace, quoted for a shell.
func TestRedactingAdvice(t *testing.T) {
	for _, url := range []string{"redis://u:secret'@h", "redis://u:secret@h\r"} {
		var out strings.Builder
		fmt.Fprint(Redacting(&out, []string{url}), keyspace.PrefixFlag(url))
		if strings.Contains(out.String(), "secret") {
			t.Errorf("the password is in %q", out.String())
		}
	}
}

func TestRedactRejectedHidesAddressJoinedToFlag(t *testing.T) {
	got := RedactRejected("unknown flag --nodesu:secret", []string{"--nodesu:secret=@h:1"})
	if want := "unknown flag [hidden]"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRedactingTruncatedLockName(t *testing.T) {
	url := "redis://u:secret@" + strings.Repeat("h", 200)
	var out strings.Builder
	fmt.Fprint(Redacting(&out, []string{"--name=" + url}), excerpt.Quote(url))
	if want := `"[hidden]"...`; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}
