package address

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/excerpt"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
)

// newFailoverClient returns a client with these options that follows the master which the Sentinels name. A
// *redis.Client cannot close anything but its own connections, so each dial hangs up on the Sentinels.
func (a *Address) newFailoverClient(options *redis.Options, d *dialer) *redis.Client {
	return a.newClientOfMaster(options, d, func(ctx context.Context) (string, error) {
		finder := newMasterFinder(d)
		defer finder.Close()
		return finder.find(ctx)
	})
}

// newClientOfMaster returns a client with these options that calls findMaster for each new connection.
func (a *Address) newClientOfMaster(
	options *redis.Options, d *dialer, findMaster func(context.Context) (string, error),
) *redis.Client {
	var everConnected atomic.Bool
	options.Addr = userclient.FailoverAddr
	options.Dialer = func(ctx context.Context, _, _ string) (net.Conn, error) {
		master, err := findMaster(ctx)
		if err != nil {
			return nil, a.explainSentinelErrors(err, everConnected.Load())
		}
		conn, err := d.dial(ctx, a.network, master)
		if err == nil {
			everConnected.Store(true)
		}
		return conn, err
	}
	return redis.NewClient(options)
}

// explainSentinelErrors adds advice to the error of a dial for which no Sentinel named a master. It also hides
// the replies of the Sentinels from errors.As, since they would be taken for replies of the master.
//
// If all Sentinels refuse, and they have never led to the master, the address is wrong and the error is an
// ErrConfig. Once they have, a refusal is temporary: a password is being rotated, or they are being set up again.
func (a *Address) explainSentinelErrors(err error, everConnected bool) error {
	var joined interface{ Unwrap() []error }
	if !errors.As(err, &joined) {
		return err
	}
	var texts []string
	var transportErrs []error
	allPermanent := true
	for _, cause := range joined.Unwrap() {
		text, permanent := a.explainSentinelError(cause)
		texts = append(texts, text)
		allPermanent = allPermanent && permanent
		if !permanent && !nodeerror.ServerReplied(cause) {
			transportErrs = append(transportErrs, cause)
		}
	}
	slices.Sort(texts)
	explained := &sentinelError{text: "no Sentinel returned the master's address: " + joinFirst(slices.Compact(texts))}
	explained.causes = transportErrs
	if allPermanent && !everConnected {
		explained.causes = []error{nodeerror.ErrConfig}
	}
	return explained
}

// joinFirst joins the first few errors of the Sentinels, and counts the others.
func joinFirst(texts []string) string {
	const maxShown = 5
	if len(texts) <= maxShown {
		return strings.Join(texts, "; ")
	}
	return fmt.Sprintf("%s; and %d more", strings.Join(texts[:maxShown], "; "), len(texts)-maxShown)
}

// explainSentinelError words the error of one Sentinel, and reports whether somebody has to correct a setting.
func (a *Address) explainSentinelError(err error) (text string, permanent bool) {
	err = nodeerror.WithoutPassword(err)
	explained, permanent := nodeerror.Explain(err)
	switch {
	case errors.Is(err, redis.Nil):
		return "unknown master name " + excerpt.Quote(a.masterName), true
	case !permanent:
		return err.Error(), false
	case !nodeerror.ServerReplied(err):
		return explained.Error(), true
	case strings.Contains(strings.ToLower(err.Error()), "unknown command"):
		return "the server is not a Sentinel (use the Sentinel port, usually " + defaultSentinelPort + ")", true
	}
	return err.Error() + " (if the Sentinels use separate credentials, set sentinel_username and sentinel_password)",
		true
}

// sentinelError says why no Sentinel has named a master.
type sentinelError struct {
	text   string
	causes []error
}

func (e *sentinelError) Error() string { return e.text }

// Unwrap returns a list, also because go-redis replaces an error that wraps a single cause with that cause.
func (e *sentinelError) Unwrap() []error { return e.causes }
