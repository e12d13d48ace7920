package nodeerror

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

func remoteTLSAlert(text string) error {
	return &net.OpError{Op: "remote error", Err: errors.New(text)}
}

// kindsOf returns the names of all kinds that an error belongs to.
func kindsOf(err error) string {
	explained, permanent := Explain(err)
	var names []string
	for _, kind := range []struct {
		name    string
		applies bool
	}{
		{"permanent", permanent},
		{"session", IsSessionFault(err)},
		{"timeout", errors.Is(explained, ErrTimeout)},
		{"closed", IsClosedByServer(err)},
		{"broken", IsBrokenConnection(err)},
		{"unreachable", IsUnreachable(err)},
		{"busy", IsBusy(err)},
		{"key", MayConcernOneKey(err)},
		{"unexecuted", IsRefusalBeforeScript(err)},
	} {
		if kind.applies {
			names = append(names, kind.name)
		}
	}
	return strings.Join(names, " ")
}

// Each map key lists all the classifications that must apply to its errors. "key" stands for MayConcernOneKey, and
// "unexecuted" for IsRefusalBeforeScript.
func TestKindsOfErrors(t *testing.T) {
	t.Parallel()
	for kinds, errs := range map[string][]error{
		"":                          {ErrClosed, serverError("OOM command not allowed")},
		"busy":                      {serverError("BUSY Redis is busy")},
		"broken":                    {errors.New("redis: connection is in a bad state")},
		"closed broken unreachable": {io.EOF, syscall.ECONNRESET, syscall.EPIPE},
		"broken unreachable": {
			syscall.EHOSTUNREACH, remoteTLSAlert("tls: internal error"), &net.OpError{Op: "dial", Err: errors.New("no certificate")},
		},
		"timeout":                    {context.Canceled, context.DeadlineExceeded, fmt.Errorf("dial: %w", context.Canceled)},
		"timeout unreachable":        {ErrTimeout, &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}},
		"timeout broken unreachable": {syscall.ETIMEDOUT},
		"session":                    {ErrSlotMoving, serverError("LOADING")},
		"permanent":                  {ErrDuplicate, ErrClientClosed, serverError("NOPERM no permissions to run the 'select' command in script: 1")},
		"permanent session": {
			ErrReplica, x509.HostnameError{Certificate: &x509.Certificate{}}, &tls.CertificateVerificationError{Err: io.ErrNoProgress},
			remoteTLSAlert("tls: certificate required"), remoteTLSAlert("tls: error decrypting message"),
		},
		"permanent key":            {serverError("WRONGTYPE Operation on 'select'"), serverError("NOPERM No permissions to access a key script: 01")},
		"permanent key unexecuted": {serverError("NOPERM No permissions to access a key"), serverError("CROSSSLOT Keys"), serverError("MOVED 7 127.0.0.1:1")},
	} {
		for _, err := range errs {
			require.Equal(t, err.Error(), kindsOf(err), kinds)
		}
	}
}

// A context error would make the caller think that its own context was cancelled or timed out.
func TestExplainNeverReturnsAContextError(t *testing.T) {
	t.Parallel()
	for _, err := range []error{context.Canceled, context.DeadlineExceeded} {
		explained, _ := Explain(err)
		require.Equal(t, "bare", explained, ErrTimeout)
		explained, _ = Explain(fmt.Errorf("dial: %w", err))
		require.Equal(t, "wrapped", errors.Is(explained, err), false)
	}
}

func TestAdviceAtTheFirstContact(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		err     error
		usesTLS bool
		// advice is a substring of the text appended to the error. It is empty if nothing may be appended.
		advice string
	}{
		{io.EOF, false, "if so, use rediss://"},
		{io.EOF, true, "a client certificate"},
		{ErrTimeout, true, "in that case, use redis://"},
		{ErrTimeout, false, ""},
		{syscall.ECONNREFUSED, true, ""},
		{syscall.ECONNREFUSED, false, ""},
		{&net.DNSError{IsNotFound: true}, false, "check the hostname"},
		{&net.DNSError{IsTemporary: true}, false, ""},
	} {
		explained, permanent := ExplainFirstContact(c.err, c.usesTLS)
		added := strings.TrimPrefix(explained.Error(), c.err.Error())
		if permanent || !strings.Contains(added, c.advice) || (added == "") != (c.advice == "") {
			t.Errorf("%+v: %v, permanent %t", c, explained, permanent)
		}
	}
}

func TestBestEffortIsSuggestedOnlyIfItAvoidsTheMissingPermission(t *testing.T) {
	t.Parallel()
	for text, isOffered := range map[serverError]bool{
		"NOPERM no permissions to run the 'info' command":    true,
		"NOPERM no permissions to run the 'evalsha' command": false,
		"NOPERM no permissions to run the 'select' command":  false,
		"WRONGPASS invalid username-password pair":           false,
	} {
		explained, _ := Explain(InHandshake(text))
		require.Equal(t, explained.Error(), strings.Contains(explained.Error(), BestEffortAdvice), isOffered)
	}
}

func TestALayoutMismatchNamesWhatDiffersAndHowToChangeIt(t *testing.T) {
	t.Parallel()
	recorded := protocol.Layout{N: 3, Groups: 2}
	for _, c := range []struct {
		listed   protocol.Layout
		hashTag  string
		wantText string
	}{
		{protocol.Layout{N: 3, Groups: 4}, "", "groups=2, but this client uses groups=4: configure all clients with the same number of groups; to change the number"},
		{protocol.Layout{N: 3, Groups: 2, Group: 1}, "", "to group 0, but this client assigns it to group 1: configure all clients with the same node order; to change the order"},
		{protocol.Layout{N: 5, Groups: 2}, "", "lists 5: configure all clients with the same nodes; to change the number, follow docs/operations.md#changing-nodes"},
		{protocol.Layout{N: 5, Groups: 2}, "{tag}", "?voters= (ClusterOptions.Voters); to change the number, follow docs/operations.md#changing-nodes"},
	} {
		err := LayoutMismatch(recorded, c.listed, keyspace.NodeSpace{Namespace: "shop:", HashTag: c.hashTag})
		require.Equal(t, err.Error(), errors.Is(err, ErrLayout) && strings.Contains(err.Error(), c.wantText), true)
	}
}

func TestUnrelatedErrorsAreNotTranslatedToClusterErrors(t *testing.T) {
	t.Parallel()
	for _, err := range []error{nil, errors.New("MOVED 7"), errors.New("cluster support disabled"), serverError("LOADING")} {
		require.Equal(t, "for a hash slot", ForHashSlot(err), err)
		require.Equal(t, "for a CLUSTER command", ForClusterCommand(err), err)
	}
}
