package redlockrueidis

// CanBypassPool tells the node that a dedicated connection may be an old one, because Dedicate prefers the idle
// connections in the client's pool. Behind one endpoint, these may still lead to a replaced master.
func (borrowed) CanBypassPool() bool { return false }
