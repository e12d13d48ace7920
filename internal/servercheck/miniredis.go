package servercheck

import (
	"regexp"

	"github.com/quorumlock/redlock/internal/nodeerror"
)

// miniredisDescription stands for the answers that miniredis does not give. That server is always a master, has
// all commands that locks need, and never evicts keys.
var miniredisDescription = Description{IsMaster: true, isMiniredis: true}

var errMiniredisWithGuard = nodeerror.UnsafeServer("this is miniredis, on which the restart guard cannot work",
	"add ?guard=off to the URL (WithoutRestartGuard), or test with package redlocktest")

// unsupportedSection matches how miniredis refuses a section of INFO. Redis answers with an empty text instead.
var unsupportedSection = regexp.MustCompile(`section \(\w+\) is not supported$`)

// isRefusalByMiniredis reports whether the error of an INFO command shows that the server is miniredis.
func isRefusalByMiniredis(err error) bool {
	return err != nil && unsupportedSection.MatchString(err.Error())
}
