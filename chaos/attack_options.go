package chaos

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// settingsOf returns the resolved options of a Locker.
func settingsOf(l *redlock.Locker) *settings.Locker {
	return opaque.Pointer(l).Acquirer().Group.Settings
}

// resolveSettings returns the settings that opts give a Locker on a fleet. It closes that Locker immediately, because
// even an idle Locker can apply its MinQuarantine to new nodes.
func resolveSettings(fleet *redlocktest.Fleet, opts []redlock.Option) (*settings.Locker, error) {
	locker, err := openLocker(fleet, opts)
	if err != nil {
		return nil, err
	}
	return settingsOf(locker), locker.Close()
}

// withShortTTLIfNeeded adds the TTL of the plans to options that are valid only with a short TTL, such as
// WithMaxTTL(time.Second) without WithTTL. It returns other options unchanged, so that an error mentions only what the
// caller has given.
func withShortTTLIfNeeded(fleet *redlocktest.Fleet, ttl time.Duration, opts []redlock.Option) []redlock.Option {
	if _, err := resolveSettings(fleet, opts); err == nil {
		return opts
	}
	short := []redlock.Option{redlock.WithTTL(ttl), redlock.WithNodeTimeout(ttl / 8)}
	completed := slices.Concat(short, opts)
	if _, err := resolveSettings(fleet, completed); err != nil {
		return opts
	}
	return completed
}

// overridesForTestNodes returns the options that adapt an application's Locker to plans that can erase the nodes. The
// plans and the checkers assume that a quarantine lasts one TTL.
func overridesForTestNodes(app *settings.Locker, ttl time.Duration) []redlock.Option {
	return []redlock.Option{
		redlock.WithTTL(ttl),
		redlock.WithMaxTTL(ttl),
		redlock.WithMinQuarantine(ttl),
		redlock.WithNodeTimeout(nodeTimeoutFor(app, ttl)),
	}
}

// overridesForUserNodes returns the options that adapt an application's Locker to plans on existing masters. These
// plans never cause a quarantine, so the quarantine keeps the length that the application's locks need.
func overridesForUserNodes(app *settings.Locker, ttl time.Duration) []redlock.Option {
	return []redlock.Option{
		redlock.WithTTL(ttl),
		redlock.WithMaxTTL(max(ttl, app.MaxTTLForNewNodes())),
		redlock.WithNodeTimeout(nodeTimeoutFor(app, min(ttl, app.MinQuarantine))),
	}
}

// nodeTimeoutFor returns the application's WithNodeTimeout if that is valid for ttl, and otherwise a timeout that is.
func nodeTimeoutFor(app *settings.Locker, ttl time.Duration) time.Duration {
	hasNodeTimeoutOption := app.StallTimeout == 0
	if hasNodeTimeoutOption && !app.IsBrief(ttl) {
		return app.NodeTimeout
	}
	validity := max(0, ttl-app.Drift(ttl))
	return min(ttl/8, validity/3)
}
