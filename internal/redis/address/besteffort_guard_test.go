package address

import (
	"fmt"
	"strings"
	"testing"
)

func TestBestEffortMakesAClusterOneNode(t *testing.T) {
	addresses, _ := ParseList([]string{"redis+cluster://h?guard=best-effort&cluster_node_timeout=15s"})
	nodes := Fleets(addresses)[0]
	if len(nodes) != 1 || !nodes[0].IsWholeCluster() || nodes[0].HashSlot != nil {
		t.Errorf("the nodes are %+v", nodes)
	}
}

func TestBestEffortRefusesOptionsThatChooseHashSlots(t *testing.T) {
	for _, text := range []string{"redis+cluster://h?voters=3", "redis+cluster://h?groups=2", "redis://h?slot=1"} {
		_, inURL := ParseList([]string{text + "&guard=best-effort"})
		addresses, _ := ParseList([]string{text})
		for _, errs := range [][]error{inURL, SetBestEffort(addresses)} {
			if !strings.Contains(fmt.Sprint(errs), "best-effort mode treats a cluster as a single node") {
				t.Errorf("%s: got errors %v", text, errs)
			}
		}
	}
}

func TestAllAddressesHaveBestEffortOrNone(t *testing.T) {
	for _, other := range []string{"redis://a", "redis://a?guard=off"} {
		_, errs := ParseList([]string{other, "redis://b?guard=best-effort"})
		if !strings.Contains(fmt.Sprint(errs), "node 2 has guard=best-effort, but node 1 does not") {
			t.Errorf("together with %s: got errors %v", other, errs)
		}
	}
}
