package node

import "testing"

// Nodes without a peer group skip the duplicate-server check (rule R8), so only a nil *Peers may lack a group.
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
