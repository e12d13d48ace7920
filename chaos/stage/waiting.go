package stage

import (
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/workload"
)

// assignWaiting gives a client its role in the workloads CronWork, BankWork and DeadlinesWork. In BankWork and
// DeadlinesWork the last client holds the first lock for a long time, so that other calls queue up.
//
// In DeadlinesWork the other clients start once that lock is held, and call at even intervals. With random intervals
// the lock would soon be offered to a call that has time left, which would hide how many offers are wasted.
func assignWaiting(p fault.Plan, client *workload.Client) {
	if p.Work == fault.CronWork {
		client.Period = p.TTL / 2
		client.Phase = p.TTL/10 + time.Duration(client.Number)*3*time.Microsecond // No two wake at the same moment.
	}
	if p.Work != fault.BankWork && p.Work != fault.DeadlinesWork {
		return
	}
	if client.Number == p.Clients {
		client.Kind = workload.Audit
	} else if p.Work == fault.DeadlinesWork {
		client.Period = client.Patience + client.Patience/7
		client.Phase = p.TTL/10 + client.Period/time.Duration(p.Clients-1)*time.Duration(client.Number)
	}
}
