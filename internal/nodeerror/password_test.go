package nodeerror

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestExplainRemovesAnEchoedPassword(t *testing.T) {
	t.Parallel()
	for refusal, arguments := range map[string]string{
		"ERR unknown command 'auth'":   ", with args beginning with: 'user' 'it' 's); hunter2' ",
		"ERR unknown command `HELLO`":  ", with args beginning with: `3`, `AUTH`, `default`, `hunt",
		`ERR unsupported command AUTH`: " a\nhunter2",
	} {
		reply := serverError(refusal + arguments)
		for _, err := range []error{
			reply,
			fmt.Errorf("cache: %w", reply),
			errors.Join(reply, reply),
			fmt.Errorf("%w: %v", ErrConfig, reply),
			fmt.Errorf("%w: %v", ErrUnconfirmed, reply),
		} {
			explained, _ := Explain(err)
			for layer := explained; layer != nil; layer = errors.Unwrap(layer) {
				if text := layer.Error(); strings.Contains(text, "hunt") || !strings.Contains(text, refusal) {
					t.Errorf("%q became %q", err, text)
				}
			}
			if ServerReplied(explained) != ServerReplied(err) || errors.Is(explained, ErrConfig) != errors.Is(err, ErrConfig) {
				t.Errorf("%q is classified differently after redaction", err)
			}
			if again := WithoutPassword(explained); again != explained {
				t.Errorf("%q was redacted twice: %q", explained, again)
			}
		}
	}
}

func TestErrorsWithoutAPasswordAreUnchanged(t *testing.T) {
	t.Parallel()
	for _, err := range []error{
		nil,
		serverError("ERR unknown command 'evalsha', with args beginning with: 'auth' 'hello' "),
		serverError("ERR unknown command 'author', with args beginning with: 'a' "),
		serverError("NOAUTH HELLO must be called with the client already authenticated"),
	} {
		if got := WithoutPassword(err); got != err {
			t.Errorf("%q became %q", err, got)
		}
	}
}
