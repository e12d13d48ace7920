package doctorcmd

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
)

// clusterDown is the error that a server returns while its cluster is down.
type clusterDown struct{}

func (clusterDown) Error() string { return "CLUSTERDOWN The cluster is down" }
func (clusterDown) RedisError()   {}

// A new cluster passes through these stages within seconds, so doctor fails but suggests running it again.
func TestVerdictOnAClusterThatIsBeingCreated(t *testing.T) {
	const withoutSlots = "a1 127.0.0.1:7000@17000 myself,master - 0 0 0 connected\n"
	for _, c := range []struct {
		stage, finding string
		change         func(n *nodeReport)
	}{
		{"no hash slot has a master", "no master", func(n *nodeReport) {
			n.Reachable = false
			n.connectErr = errors.New("no master of the cluster has the hash slot")
			n.Voter.cluster.members = servercheck.ParseClusterNodes(withoutSlots)
		}},
		{"the masters have not met", "creation may still be in progress", func(n *nodeReport) {
			n.Voter.fault = nodeerror.ErrClusterIncomplete
			n.recordCommandError("set", clusterDown{})
		}},
		{"the masters have just met", "the cluster is down", func(n *nodeReport) {
			n.recordCommandError("set", clusterDown{})
		}},
	} {
		n := healthyNode(1, 1)
		n.Epoch = nil
		n.Voter = &voterReport{cluster: &clusterReport{}}
		n.Voter.listed.ClusterNodeTimeout = time.Second
		c.change(n)
		report := &fleetReport{Nodes: []*nodeReport{n}, nodeTimeout: time.Second}
		report.diagnose()
		if !strings.Contains(report.Findings[0].Text, c.finding) {
			t.Errorf("%s: the first finding is %q, want %q in it", c.stage, report.Findings[0].Text, c.finding)
		}
		if report.Verdict != verdictFailing || !strings.Contains(report.Summary, "run doctor again") {
			t.Errorf("%s: got %s: %s, want failing, with the advice to ask again", c.stage, report.Verdict, report.Summary)
		}
	}
}

// A cluster stops a partitioned master by itself, so a voter needs no warning that min-replicas-to-write is ignored.
func TestVotersDoNotRelyOnMinReplicas(t *testing.T) {
	n := healthyNode(1, 1)
	n.Voter = &voterReport{}
	n.Version = "6.2.6"
	n.hasMinReplicas = true
	report := &fleetReport{Nodes: []*nodeReport{n}}
	report.checkMinReplicas(n)
	if len(report.Findings) > 0 {
		t.Errorf("got the findings %v, want none", report.Findings)
	}
}
