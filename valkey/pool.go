// Code generated from ../rueidis/pool.go by "go test -run Same -write". DO NOT EDIT.

package redlockvalkey

// CanBypassPool tells the node that a dedicated connection may be an old one, because Dedicate prefers the idle
// connections in the client's pool. Behind one endpoint, these may still lead to a replaced master.
func (borrowed) CanBypassPool() bool { return false }
