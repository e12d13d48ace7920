package benchcmd

import "strconv"

const (
	testLockName      = "first"
	contendedLockName = "contended"
	handoffLockName   = "handoff"
)

// uncontendedLockName returns the name that one caller locks with the library.
func uncontendedLockName(caller int) string { return strconv.Itoa(caller) }

// plainLockName returns the name that one caller locks with SET NX. It differs from the library's name, whose release
// may still be on its way to a slow node.
func plainLockName(caller int) string { return "plain" + strconv.Itoa(caller) }

// allLockNames returns every name that a run locks, so that the cleanup can delete its keys.
func allLockNames() []string {
	names := []string{testLockName, contendedLockName, handoffLockName}
	for caller := range maxCallers {
		names = append(names, uncontendedLockName(caller), plainLockName(caller))
	}
	return names
}
