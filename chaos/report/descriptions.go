package report

import "github.com/quorumlock/redlock/chaos/fault"

// The names of checks, coverage counters and faults are stable identifiers in summary.json and junit.xml. The HTML
// report shows a description next to each name. These functions return "" for a name without a description.

func describeCheck(name string) string   { return checkDescriptions[name] }
func describeCounter(name string) string { return counterDescriptions[name] }
func describeFault(name string) string   { return faultDescriptions[fault.Kind(name)] }

// checkDescriptions states what each check verifies.
var checkDescriptions = map[string]string{
	"complete":         "the history is complete and valid",
	"cost":             "nodes run no more scripts than allowed",
	"coverage":         "the coverage minimums were met",
	"data-loss-tested": "the nodes were flushed while a lock was held and contended",
	"kept":             "held locks survive normal operation and routine maintenance",
	"leader":           "candidates keep campaigning and a leader is elected in time",
	"leftovers":        "no lock keys are left behind",
	"maintenance":      "held locks survive maintenance and acquisitions pause only briefly",
	"minhold":          "no lock is granted during a confirmed MinHold",
	"model":            "the history is linearizable",
	"oracle":           "vote counting matches a reference implementation",
	"overlap":          "conflicting holders never overlap",
	"process":          "the process running the plan does not crash or hang",
	"progress":         "free locks are granted promptly and in order",
	"reconnect":        "calls succeed after idle connections are closed",
	"recovery":         "every lock can be acquired after all faults are healed",
	"store":            "the store accepts no stale access and loses no update",
	"tokens":           "fencing tokens increase",
	"told":             "holders promptly detect the loss of a lock whose TTL exceeds the MaxTTL",
}

// counterDescriptions omits the counters whose names are self-explanatory.
var counterDescriptions = map[string]string{
	"contended acquisitions":  "calls that were rejected or waited for another holder",
	"refusals":                "calls rejected because the lock was held",
	"calls without an answer": "calls that failed without a definitive rejection",
	"renewed holds":           "locks held for longer than the TTL",
	"shared holds":            "shared locks acquired",
	"permits":                 "semaphore permits acquired",
	"holds in sets":           "locks acquired as part of a multi-lock",
	"lost holds":              "locks lost while held",
	"holds of killed clients": "locks whose holder was killed",
	"stale accesses refused":  "store accesses rejected because of a stale fencing token",
	"holds with a MinHold":    "locks released with a minimum hold time",
	"terms of leaders":        "leadership terms",

	"shared holds and permits that were held together": "shared locks and permits held by several clients concurrently",
	"tries after idle connections were closed":         "non-blocking calls that had to reconnect",
	"long locks that outlasted the data of a majority": "locks with a TTL above the MaxTTL that survived data loss on a majority of the nodes",
}

var faultDescriptions = map[fault.Kind]string{
	fault.AbandonMove:      "cancelled hash slot migration",
	fault.Backup:           "backup through replication",
	fault.Close:            "connections closed gracefully",
	fault.CloseClient:      "Locker closed while in use",
	fault.Cut:              "node partitioned",
	fault.CutBus:           "master partitioned from the other servers",
	fault.CutIn:            "requests to a node dropped",
	fault.CutOut:           "replies from a node dropped",
	fault.EndpointFailover: "failover behind a fixed address",
	fault.Evict:            "key eviction",
	fault.Failover:         "replica promoted while the old master accepts writes",
	fault.Flush:            "FLUSHALL on a node",
	fault.ForcedFailover:   "lagging replica promoted",
	fault.Jump:             "clock jump on a node",
	fault.KillClient:       "client killed",
	fault.KillEmpty:        "node restarted without data",
	fault.KillKeep:         "node restarted with its persisted data",
	fault.MixUp:            "replies delivered to the wrong commands",
	fault.MoveSlot:         "hash slot migration",
	fault.Part:             "client partitioned from some nodes",
	fault.PartIn:           "a client's requests to some nodes dropped",
	fault.PartOut:          "replies from some nodes to a client dropped",
	fault.Pause:            "node suspended",
	fault.PlannedFailover:  "master and replica swap roles",
	fault.PowerLoss:        "node restarted with only fsynced data",
	fault.RejectLogin:      "authentication failures",
	fault.ReplicaAway:      "replica stopped",
	fault.Reset:            "connections reset",
	fault.Restore:          "node restarted from its last backup, if any",
	fault.ScriptFlush:      "SCRIPT FLUSH on a node",
	fault.SetMaxTTL:        "MaxTTL changed",
	fault.Sleep:            "client machine suspended",
	fault.Slow:             "network delay",
	fault.StopClient:       "client suspended",
}
