package node

import "testing"

// Nodes without a group skip the check for a server that is listed twice (R8), so only nil Peers may have none.
func TestZeroPeersShareOneGroup(t *testing.T) {
	var zero Peers
	group := zero.sharedGroup()
	if group == nil || zero.sharedGroup() != group {
		t.Error("the nodes of zero Peers share no group")
	}
	if (*Peers)(nil).sharedGroup() != nil {
		t.Error("nil Peers have a group")
	}
}
