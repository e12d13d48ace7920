package execcmd

import (
	"errors"
	"regexp"
)

// These match the flags of flock(1) that control waiting, including combinations of short flags such as -xn.
var (
	flockNonblock = regexp.MustCompile(`^(-[sxeoFqv]*n[sxeoFqv]*([wE].*)?|--nb|--nonblock(ing)?)$`)
	flockTimeout  = regexp.MustCompile(`^(-[sxeoFqv]*w.*|--timeout(=.*)?)$`)
)

// rejectFlockFlag returns an error that names the equivalent of a flock flag, or nil for any other flag.
func rejectFlockFlag(flag string) error {
	const lockKinds = "; locks are exclusive unless you pass --shared"
	switch {
	case flockNonblock.MatchString(flag):
		return errors.New("flock's -n (--nonblock) is not supported: use --try to exit if the lock is held" + lockKinds)
	case flockTimeout.MatchString(flag):
		return errors.New("flock's -w (--timeout) is not supported: use --wait 5s to wait up to 5 seconds" + lockKinds)
	}
	return nil
}

// FlockError returns the usage error for the first flock flag that [Command.TakeLongLists] found before the job's
// command, or nil. The parser also rejects these flags, but cannot suggest a replacement.
func (c *Command) FlockError() error { return c.flockErr }
