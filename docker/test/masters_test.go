package test

import (
	"context"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ory/dockertest/v3"
	dc "github.com/ory/dockertest/v3/docker"

	"github.com/quorumlock/redlock/chaos/docker"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlocktest"
)

// masters starts those of the compose file, and returns their URLs and how to kill
// one.
func masters(t *testing.T) (urls []string, kill func(i int) error) {
	t.Helper()
	docker.RequireDocker(t)
	image, err := docker.EnsureImage(t.Context())
	must(t, err)
	name, tag, _ := strings.Cut(image, ":")
	pool, err := dockertest.NewPool("")
	must(t, err)
	host, err := os.Hostname()
	must(t, err)
	labels := map[string]string{ // by which the next run of chaos/docker removes what a killed test left
		"io.quorumlock.redlock.fleet": "dockertest", "io.quorumlock.redlock.host": host, "io.quorumlock.redlock.pid": strconv.Itoa(os.Getpid()),
	}
	var ids []string
	for _, master := range services(t) {
		r, err := pool.RunWithOptions(&dockertest.RunOptions{Repository: name, Tag: tag, Cmd: master.Command, Labels: labels})
		must(t, err)
		t.Cleanup(func() { must(t, pool.Purge(r)) })
		ids, urls = append(ids, r.Container.ID), append(urls, "redis://"+r.GetHostPort("6379/tcp"))
	}
	return urls, func(i int) error {
		return pool.Client.KillContainer(dc.KillContainerOptions{ID: ids[i], Signal: dc.SIGKILL})
	}
}

// Four clients want the same lock, and one of the masters dies
// when it has granted it and not yet replied. Nobody gets it beside another, and
// tokens rise.
func TestKillInMidAcquire(t *testing.T) {
	urls, kill := masters(t)
	proxies, err := redlocktest.Before(urls)
	must(t, err)
	defer proxies.Close()
	var grants, killed atomic.Int32
	for i, n := range proxies.Nodes() {
		n.Tap(func(c redlocktest.Command) redlocktest.Action {
			op, _, ok := node.Recognise(c.Args())
			grant := op == node.Acquire || op == node.Pass // to who waits
			if !ok || !grant || c.Point != redlocktest.BeforeReply || grants.Add(1) != 100 {
				return redlocktest.Action{}
			}
			if err := kill(i); err != nil {
				t.Error(err)
			}
			killed.Add(1)
			return redlocktest.Action{Fate: redlocktest.Reset}
		})
	}

	ctx, cancel := context.WithTimeout(t.Context(), guard)
	defer cancel()
	var inside, last atomic.Uint64
	var wg sync.WaitGroup
	for worker := range 4 {
		l := open(t, proxies.URLs(), worker == 0)
		wg.Go(func() {
			for range 50 {
				k, err := l.Lock(ctx, "job")
				if err != nil {
					t.Error(err)
					return
				}
				if n := inside.Add(1); n != 1 {
					t.Errorf("%d hold it", n)
				}
				if before := last.Swap(k.Token()); before >= k.Token() {
					t.Errorf("token %d after %d", k.Token(), before)
				}
				time.Sleep(time.Millisecond)
				inside.Add(^uint64(0))
				if err := k.Unlock(ctx); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	if killed.Load() != 1 {
		t.Error("no master was killed")
	}
}
