package docker

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
)

const maxNodes = 200 // addresses in the network of a fleet

// fleet is a number of independent masters in containers, on a network of their own.
//
// Clients reach them over their addresses in that network (direct), which needs a Linux
// whose own daemon this is, or over ports that are published on 127.0.0.1. Both stay the
// same for the life of the fleet. Only for the first is a cut a partition: silence in both
// directions, and what was sent is delivered afterwards. Docker's proxy for a port ends with
// the node's place in the network, and its connections with it, so that a client sees a crash.
type fleet struct {
	name, image string
	persist     string // as a plan has it. A kill is not a power loss: what Redis has written, the kernel keeps.
	direct      bool
	nodes       []*node
}

// start returns when n masters answer. After an error nothing is left of them. What a program
// left that was killed before it could close its fleet is removed first.
func start(ctx context.Context, n int, persist string, direct bool) (*fleet, error) {
	if n < 1 || n > maxNodes {
		return nil, fmt.Errorf("docker: a fleet has 1 to %d nodes, not %d", maxNodes, n)
	}
	image, err := EnsureImage(ctx)
	if err != nil {
		return nil, err
	}
	_ = removeAbandoned(ctx) // best effort: somebody else may be removing the same at this moment
	f := &fleet{name: fmt.Sprintf("redlock-%08x", rand.Uint32()), image: image, persist: persist, direct: direct}
	if err := f.populate(ctx, n); err != nil {
		return nil, errors.Join(err, f.close())
	}
	return f, nil
}

func (f *fleet) populate(ctx context.Context, n int) error {
	port, portErr := FreePorts(n)
	subnet, err := f.createNetwork(ctx)
	if err := errors.Join(portErr, err); err != nil {
		return err
	}
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		ip := subnet.Addr().As4()
		ip[3] += byte(10 + i) // clear of the gateway's
		node := &node{fleet: f, name: fmt.Sprintf("%s-%d", f.name, i+1), ip: netip.AddrFrom4(ip).String()}
		if node.addr = node.ip + ":6379"; !f.direct {
			node.addr = fmt.Sprintf("127.0.0.1:%d", port+i)
		}
		f.nodes = append(f.nodes, node)
		wg.Go(func() {
			if errs[i] = node.create(ctx); errs[i] == nil {
				errs[i] = node.start(ctx)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// close removes the containers with their volumes, and the network.
func (f *fleet) close() error {
	return remove(context.Background(), fleetLabel+"="+f.name, func(int) bool { return true })
}

// createNetwork makes the fleet's network. Docker gives out the address of a
// dead or disconnected container again, and fixes addresses only in a network
// whose subnet was asked for. So it is left to choose a free one, which is then
// asked for.
func (f *fleet) createNetwork(ctx context.Context) (netip.Prefix, error) {
	create := append([]string{"network", "create"}, labels(f.name)...)
	for attempt := 1; ; attempt++ {
		if err := do(ctx, append(create, f.name)...); err != nil {
			return netip.Prefix{}, err
		}
		offered, err := docker(ctx, "network", "inspect", "--format", "{{range .IPAM.Config}}{{.Subnet}} {{end}}", f.name)
		subnet, roomErr := roomy(offered)
		if err := errors.Join(err, roomErr, do(ctx, "network", "rm", f.name)); err != nil {
			return subnet, err
		}
		if err := do(ctx, append(create, "--subnet", subnet.String(), f.name)...); err == nil || attempt == 5 { // else somebody was faster
			return subnet, err
		}
	}
}

// roomy returns the one of some subnets that has room for a fleet.
func roomy(subnets string) (netip.Prefix, error) {
	for text := range strings.FieldsSeq(subnets) {
		if subnet, err := netip.ParsePrefix(text); err == nil && subnet.Addr().Is4() && subnet.Bits() <= 24 {
			return subnet.Masked(), nil
		}
	}
	return netip.Prefix{}, fmt.Errorf("docker: no room for %d nodes in the subnets %q", maxNodes, subnets)
}

// FreePorts returns the first of n free ports in a row on 127.0.0.1. It ends in 1, as those of
// compose.yaml do. They are below the range that systems hand out to outgoing connections, and
// outside of the one that redlocktest uses; fleets are kept apart by chance.
func FreePorts(n int) (first int, err error) {
search:
	for range 50 {
		first = 10*(1200+rand.IntN(780)) + 1
		for port := first; port < first+n; port++ {
			var l net.Listener
			if l, err = net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port)); err != nil {
				continue search
			}
			_ = l.Close()
		}
		return first, nil
	}
	return 0, fmt.Errorf("docker: no %d free ports in a row: %w", n, err)
}

// Every container and network has these labels. Volumes have none: they are
// anonymous, and go with their container.
const (
	fleetLabel = "io.quorumlock.redlock.fleet" // the fleet's name
	hostLabel  = "io.quorumlock.redlock.host"  // where its program runs
	pidLabel   = "io.quorumlock.redlock.pid"
)

func labels(fleet string) []string {
	return []string{
		"--label", fleetLabel + "=" + fleet, "--label", hostLabel + "=" + hostname(), "--label", pidLabel + "=" + strconv.Itoa(os.Getpid()),
	}
}

func hostname() string {
	name, _ := os.Hostname()
	return name
}

// removeAbandoned removes the fleets whose program has ended. Of other machines it cannot know
// that: several may share a daemon. If the number of a process was given out again, what it left
// stays a while longer.
func removeAbandoned(ctx context.Context) error {
	return remove(ctx, hostLabel+"="+hostname(), func(pid int) bool {
		p, err := os.FindProcess(pid)
		if err != nil {
			return true // on Windows; a Unix always finds it
		}
		defer func() { _ = p.Release() }()
		return errors.Is(p.Signal(syscall.Signal(0)), os.ErrProcessDone)
	})
}

// remove takes away the containers and then the networks that have a label, if their program is done with them.
func remove(ctx context.Context, label string, done func(pid int) bool) (err error) {
	only := []string{"--no-trunc", "--filter", "label=" + label, "--format", fmt.Sprintf("{{.ID}} {{.Label %q}}", pidLabel)}
	for _, c := range []struct{ list, remove string }{{"ps --all", "rm --force --volumes"}, {"network ls", "network rm"}} {
		said, listErr := docker(ctx, append(strings.Fields(c.list), only...)...)
		var ids []string
		for line := range strings.Lines(said) {
			id, number, _ := strings.Cut(strings.TrimSpace(line), " ")
			if pid, err := strconv.Atoi(number); err == nil && done(pid) {
				ids = append(ids, id)
			}
		}
		if err = errors.Join(err, listErr); len(ids) > 0 {
			err = errors.Join(err, do(ctx, append(strings.Fields(c.remove), ids...)...))
		}
	}
	return err
}
