package main

import (
	"cmp"
	"context"
	"errors"
	"os"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// shortRest is not worth a Lease, which has to be longer than two node time-outs.
const shortRest = time.Second

// stay keeps the locks of a command that has ended until that time, since a host
// whose clock is behind has yet to ask for them. A process that only waits holds up
// a script, and cron's mail: so the nodes keep the name without one (left), as soon
// as the rest fits into a Lease. They cannot do that for permits, nor for several names.
// Otherwise the locks are to be released; an error says that they were lost meanwhile.
func (c *execCmd) stay(l *redlock.Locker, held locks, until time.Time, signals <-chan os.Signal, news *await) (left bool, err error) {
	for _, k := range held.each {
		ctx, cancel := context.WithTimeout(context.Background(), cmp.Or(c.NodeTimeout, brisk))
		err := k.Extend(ctx)
		cancel()
		if errors.Is(err, redlock.ErrLost) { // while the command ran, as the release will say
			return false, nil
		}
	}
	lost, stop := held.watch()
	defer stop()
	longest := min(l.MaxTTL(), cmp.Or(c.MaxTTL, l.MaxTTL()))
	if c.Permits != nil || len(held.each) > 1 {
		longest = 0
	}
	for {
		rest := time.Until(until)
		pause := rest - longest
		if pause <= 0 && rest > max(shortRest, 3*c.NodeTimeout) {
			if c.leave(l, held.each[0], rest) {
				return true, nil
			}
			pause = shortRest // too few nodes answer
		}
		if rest <= 0 {
			return false, nil
		}
		if pause > shortRest {
			news.say("keeping %s for another %s, as --min-hold asks: Ctrl-C lets go", quoted(c.Name), inWords(rest))
		}
		select {
		case <-time.After(min(rest, max(pause, shortRest))):
		case <-lost:
			return false, held.lost()
		case s := <-signals:
			if ends(s) {
				return false, nil
			}
		}
	}
}

// leave has the nodes keep a name for so long, and nobody hold it. If that fails k
// is as it was.
func (c *execCmd) leave(l *redlock.Locker, k *redlock.Lock, rest time.Duration) bool {
	last, err := l.Resume(context.Background(), k.Name(), k.Value(), redlock.Lease(rest), redlock.Meta(c.meta()+", ended"))
	if err == nil {
		_, err = last.Detach()
	}
	return err == nil
}
