package acquire

import (
	"errors"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
)

// confirmGroupCount is fleet.Admin.ConfirmGroupCount for an attempt. While group 0 has no majority, the error is a
// Refusal, so that a call that may wait tries again.
func (c *call) confirmGroupCount() error {
	err := c.Fleet.ConfirmGroupCount(c.ctx, c.stallTimeoutLeft())
	if errors.Is(err, errs.ErrNoQuorum) {
		return &claim.Refusal{Err: err, FreeIn: settings.Forever}
	}
	return err
}
