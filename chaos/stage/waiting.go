package stage

import (
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/workload"
)

// assignWaiting gives a client its part in a plan of cron jobs, of the bank or of deadlines. In the last two the last
// client makes calls back up, by holding the first name for long.
//
// The other clients of a plan of deadlines begin when that name is held. They call at even intervals, since with random
// ones a turn soon meets a call that has time left, and that hides how many turns are wasted.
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
