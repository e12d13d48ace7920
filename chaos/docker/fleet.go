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

// maxNodes is limited by the addresses in the network of a fleet.
const maxNodes = 200

// fleet is a group of independent masters that run in containers on a dedicated network.
//
// Clients reach the masters either directly at their addresses in that network, or through ports that are published on
// 127.0.0.1. Direct access needs Linux and a local daemon. In both cases the addresses never change.
//
// A cut is a true partition only with direct access: nothing passes in either direction, and what was sent is delivered
// afterwards. With a published port, Docker's proxy exits when the node is disconnected. That closes its connections,
// so clients see a crash.
type fleet struct {
	name, image string
	// persist is the plan's Persist. Killing a container is not a power loss, because the kernel keeps what Redis has
	// written.
	persist string
	direct  bool
	nodes   []*node
}

// start starts n masters and waits until all respond. On failure, it removes them. It first removes the fleets of
// processes that were killed before they could clean up.
func start(ctx context.Context, n int, persist string, direct bool) (*fleet, error) {
	if n < 1 || n > maxNodes {
		return nil, fmt.Errorf("docker: a fleet must have 1 to %d nodes, got %d", maxNodes, n)
	}
	image, err := EnsureImage(ctx)
	if err != nil {
		return nil, err
	}
	_ = removeAbandoned(ctx) // This may fail because another process is removing the same fleets.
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
		ip[3] += byte(10 + i) // The offset avoids the address of the gateway.
		node := &node{fleet: f, name: fmt.Sprintf("%s-%d", f.name, i+1), ip: netip.AddrFrom4(ip).String()}
		node.addr = node.ip + ":6379"
		if !f.direct {
			node.addr = fmt.Sprintf("127.0.0.1:%d", port+i)
		}
		f.nodes = append(f.nodes, node)
		wg.Go(func() {
			errs[i] = node.create(ctx)
			if errs[i] == nil {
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

// createNetwork creates the fleet's network. Nodes need fixed addresses, because Docker reuses the address of a dead or
// disconnected container. Docker allows fixed addresses only in a network with an explicit subnet. So createNetwork
// lets Docker choose a free subnet, removes that network, and creates it again with the subnet named.
func (f *fleet) createNetwork(ctx context.Context) (netip.Prefix, error) {
	create := append([]string{"network", "create"}, labels(f.name)...)
	for attempt := 1; ; attempt++ {
		if err := runDocker(ctx, append(create, f.name)...); err != nil {
			return netip.Prefix{}, err
		}
		offered, err := docker(ctx, "network", "inspect", "--format", "{{range .IPAM.Config}}{{.Subnet}} {{end}}", f.name)
		subnet, roomErr := largeEnoughSubnet(offered)
		if err := errors.Join(err, roomErr, runDocker(ctx, "network", "rm", f.name)); err != nil {
			return subnet, err
		}
		// Another process may have taken the subnet meanwhile, so a failure is retried.
		if err := runDocker(ctx, append(create, "--subnet", subnet.String(), f.name)...); err == nil || attempt == 5 {
			return subnet, err
		}
	}
}

// largeEnoughSubnet returns the first IPv4 subnet in a space-separated list that has room for a fleet.
func largeEnoughSubnet(subnets string) (netip.Prefix, error) {
	for text := range strings.FieldsSeq(subnets) {
		if subnet, err := netip.ParsePrefix(text); err == nil && subnet.Addr().Is4() && subnet.Bits() <= 24 {
			return subnet.Masked(), nil
		}
	}
	return netip.Prefix{}, fmt.Errorf("docker: not enough addresses for %d nodes in subnets %q", maxNodes, subnets)
}

// FreePorts finds n consecutive free ports on 127.0.0.1 and returns the lowest port number. Its last digit is always 1,
// as in compose.yaml. The ports are below the ephemeral port range and outside the range that redlocktest uses. They
// are not reserved, so concurrent fleets rely on random selection to avoid collisions.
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
	return 0, fmt.Errorf("docker: cannot find %d consecutive free ports: %w", n, err)
}

// Every container and network has these labels. Volumes need none, because they are removed with their container.
const (
	// fleetLabel holds the name of the fleet.
	fleetLabel = "io.quorumlock.redlock.fleet"
	// hostLabel and pidLabel identify the process that has started the fleet.
	hostLabel = "io.quorumlock.redlock.host"
	pidLabel  = "io.quorumlock.redlock.pid"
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

// removeAbandoned removes the fleets whose process has ended. Several machines may share a daemon, so it looks only at
// the fleets of this host. If a process ID has been reused, the fleet stays until the new process has ended too.
func removeAbandoned(ctx context.Context) error {
	return remove(ctx, hostLabel+"="+hostname(), func(pid int) bool {
		p, err := os.FindProcess(pid)
		if err != nil {
			return true // Only Windows gets here. On Unix FindProcess always succeeds.
		}
		defer func() { _ = p.Release() }()
		return errors.Is(p.Signal(syscall.Signal(0)), os.ErrProcessDone)
	})
}

// remove removes the containers and then the networks that have a label, if done returns true for the process that
// created them.
func remove(ctx context.Context, label string, done func(pid int) bool) (err error) {
	filterArgs := []string{"--no-trunc", "--filter", "label=" + label, "--format", fmt.Sprintf("{{.ID}} {{.Label %q}}", pidLabel)}
	for _, c := range []struct{ list, remove string }{{"ps --all", "rm --force --volumes"}, {"network ls", "network rm"}} {
		output, listErr := docker(ctx, append(strings.Fields(c.list), filterArgs...)...)
		var ids []string
		for line := range strings.Lines(output) {
			id, number, _ := strings.Cut(strings.TrimSpace(line), " ")
			if pid, err := strconv.Atoi(number); err == nil && done(pid) {
				ids = append(ids, id)
			}
		}
		if err = errors.Join(err, listErr); len(ids) > 0 {
			err = errors.Join(err, runDocker(ctx, append(strings.Fields(c.remove), ids...)...))
		}
	}
	return err
}
