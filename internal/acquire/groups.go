package acquire

import (
	"context"
	"errors"

	"github.com/quorumlock/redlock/internal/claim"
	"github.com/quorumlock/redlock/internal/errs"
	"github.com/quorumlock/redlock/internal/settings"
)

// confirmGroupCount returns nil if the Locker may take locks as far as groups are concerned. A client with a wrong
// number of groups would look for a name in the wrong fleet, so group 0 must have confirmed the number (R17).
func (a *Acquirer) confirmGroupCount(ctx context.Context) error {
	if confirm := a.Group.Settings.Group.ConfirmCount; confirm != nil {
		return confirm(ctx)
	}
	return nil
}

// refuseUnconfirmedGroup is confirmGroupCount for an attempt. A call that may wait tries again while group 0 has no
// majority, unless somebody has to correct that.
func (c *call) refuseUnconfirmedGroup() error {
	err := c.confirmGroupCount(c.ctx)
	if !errors.Is(err, errs.ErrNoQuorum) {
		return err
	}
	return &claim.Refusal{Err: err, FreeIn: settings.Forever}
}
