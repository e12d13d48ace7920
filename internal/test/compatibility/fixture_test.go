package compatibility_test

import (
	"net"
	"net/rpc"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/sentineltest"
	"github.com/quorumlock/redlock/internal/test/serviceproxy"
	"github.com/quorumlock/redlock/redlocktest"
)

// version is a build of the client program.
type version struct {
	name    string
	program string
}

var thisTree = version{name: "this tree", program: os.Args[0]}

// topology is a way to deploy and address servers.
type topology struct {
	name string
	// since is the first format that supports the topology.
	since  format
	deploy func(*testing.T) deployment
}

// deployment is the running servers of a topology.
type deployment struct {
	urls    []string
	servers []*redlocktest.Node
	// replicas follow the only server of a topology with a Sentinel.
	replicas []*redlocktest.Node
}

var (
	threeMasters    = topology{"three masters", format1, masters(3, "")}
	namespace       = topology{"namespace", format2, masters(3, "?namespace=shop:")}
	groupsOfMasters = topology{"groups of masters", format2, masters(6, "?groups=2")}
	clusterVoters   = topology{"cluster voters", format2, cluster("")}
	sentinel        = topology{"Sentinel", format3, behindSentinel}

	allTopologies = []topology{
		{"one master", format1, masters(1, "")},
		threeMasters,
		namespace,
		groupsOfMasters,
		clusterVoters,
		sentinel,
		{"cluster groups in a namespace", format2, cluster("&groups=2&namespace=shop:")},
		{"witness guard", format2, serviceWithoutInfo},
	}
)

// persistentTopologies keep their data when they restart.
var persistentTopologies = []topology{
	{"one master", format1, masters(1, "", redlocktest.Persist(redlocktest.Always))},
	{"three masters", format1, masters(3, "", redlocktest.Persist(redlocktest.Always))},
}

func masters(count int, query string, options ...redlocktest.Option) func(*testing.T) deployment {
	return func(t *testing.T) deployment {
		d := deployment{servers: redlocktest.New(t, count, append(options, redlocktest.Processes())...).Nodes()}
		for _, server := range d.servers {
			d.urls = append(d.urls, "redis://"+server.Addr()+query)
		}
		return d
	}
}

func cluster(options string) func(*testing.T) deployment {
	return func(t *testing.T) deployment {
		c := redlocktest.NewCluster(t, 3, redlocktest.ClusterNodeTimeout(15*time.Second))
		d := deployment{urls: []string{c.URL() + options}}
		for _, server := range c.Servers() {
			d.servers = append(d.servers, server.Node)
		}
		return d
	}
}

// behindSentinel starts a Sentinel and a master with three replicas. The master needs two of them to vote.
func behindSentinel(t *testing.T) deployment {
	nodes := redlocktest.New(t, 4, redlocktest.Processes(), redlocktest.Args("--repl-diskless-sync-delay", "0")).Nodes()
	d := deployment{servers: nodes[:1], replicas: nodes[1:]}
	host, port, err := net.SplitHostPort(nodes[0].Addr())
	require.NoError(t, err)
	for _, replica := range d.replicas {
		require.NoError(t, replica.Client().Do(t.Context(), "REPLICAOF", host, port).Err())
	}
	d.waitForReplicas(t, len(d.replicas))
	d.urls = []string{"redis+sentinel://" + sentineltest.Start(t, port) + "?master_name=" + sentineltest.MasterName}
	return d
}

func (d deployment) waitForReplicas(t *testing.T, count int) {
	t.Helper()
	require.Eventually(t, hangTimeout, "the master lists its replicas", func() bool {
		info := d.servers[0].Client().Info(t.Context(), "replication").Val()
		return strings.Count(info, "state=online") == count
	})
}

func serviceWithoutInfo(t *testing.T) deployment {
	fleet := redlocktest.New(t, 1, redlocktest.Processes(), redlocktest.Args(serviceproxy.ServerArgs()...))
	proxy := serviceproxy.Start(t, fleet.Node(0).Addr())
	return deployment{urls: []string{"redis://" + proxy.Addr() + "?guard=witness"}, servers: fleet.Nodes()}
}

// fixture is a release, and new servers of a topology that the release can use.
type fixture struct {
	deployment
	// format is the format that the release writes.
	format format
	// old is the client program of the release.
	old version
}

// lockKind is a kind of lock: the Client method that acquires it, and the fixed fields of its Request.
type lockKind struct {
	method   string
	permits  int
	duration time.Duration
}

var (
	exclusive  = lockKind{method: "Exclusive"}
	shared     = lockKind{method: "Shared"}
	multiLock  = lockKind{method: "MultiLock"}
	leadership = lockKind{method: "Leader"}
)

func lease(d time.Duration) lockKind     { return lockKind{method: "Lease", duration: d} }
func customTTL(d time.Duration) lockKind { return lockKind{method: "CustomTTL", duration: d} }
func minHold(d time.Duration) lockKind   { return lockKind{method: "MinHold", duration: d} }
func permitOf(permits int) lockKind      { return lockKind{method: "Permit", permits: permits} }
func multiPermitOf(permits int) lockKind { return lockKind{method: "MultiPermit", permits: permits} }

func (k lockKind) request(name string, wait bool) Request {
	return Request{Name: name, Wait: wait, Permits: k.permits, Duration: k.duration}
}

// process is a running client. Its methods fail the test if a call returns an error.
type process struct {
	version
	t       *testing.T
	command *exec.Cmd
	client  *rpc.Client
}

// start launches a client process and makes it open the nodes. The process is killed when the test ends.
func (v version) start(t *testing.T, settings Settings) *process {
	t.Helper()
	command := exec.Command(v.program)
	command.Env = append(os.Environ(), clientEnv+"=1")
	command.Stderr = t.Output()
	input, err := command.StdinPipe()
	require.NoError(t, err)
	output, err := command.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, command.Start())
	p := &process{version: v, t: t, command: command, client: rpc.NewClient(pipes{output, input})}
	t.Cleanup(p.kill)

	method := "Open"
	if slices.ContainsFunc(settings.URLs, func(url string) bool { return strings.Contains(url, "groups=") }) {
		method = "OpenGroups"
	}
	mustCall[Nothing](p, method, settings)
	return p
}

// kill ends the process, which leaves its locks on the nodes.
func (p *process) kill() {
	_ = p.command.Process.Kill()
	_ = p.command.Wait()
}

// pendingCall is an RPC in progress.
type pendingCall[Result any] struct {
	process *process
	call    *rpc.Call
	result  Result
}

func startCall[Result, Argument any](p *process, method string, argument Argument) *pendingCall[Result] {
	c := &pendingCall[Result]{process: p}
	c.call = p.client.Go("Client."+method, argument, &c.result, nil)
	return c
}

func (c *pendingCall[Result]) hasReturned() bool { return len(c.call.Done) > 0 }

func (c *pendingCall[Result]) waitForResult() Result {
	c.process.t.Helper()
	<-c.call.Done
	if c.call.Error != nil {
		c.process.t.Fatalf("%s: %s(%+v): %v", c.process.name, c.call.ServiceMethod, c.call.Args, c.call.Error)
	}
	return c.result
}

func mustCall[Result, Argument any](p *process, method string, argument Argument) Result {
	p.t.Helper()
	return startCall[Result](p, method, argument).waitForResult()
}

func (p *process) startLock(k lockKind, name string) *pendingCall[Grant] {
	return startCall[Grant](p, k.method, k.request(name, true))
}

func (p *process) mustLock(k lockKind, name string) Grant {
	p.t.Helper()
	return p.startLock(k, name).waitForResult()
}

// requireRefused makes one non-blocking attempt to acquire the lock, and fails the test if it succeeds.
func (p *process) requireRefused(k lockKind, name string) {
	p.t.Helper()
	if grant := mustCall[Grant](p, k.method, k.request(name, false)); !grant.Refused {
		p.t.Fatalf("two holders: %s is granted %s %+v", p.name, k.method, grant)
	}
}

func (p *process) mustExtend(name string) {
	p.t.Helper()
	mustCall[Nothing](p, "Extend", name)
}

func (p *process) mustUnlock(name string) {
	p.t.Helper()
	mustCall[Nothing](p, "Unlock", name)
}

func assertTokenIncreases(t *testing.T, earlier, later uint64) {
	t.Helper()
	if later <= earlier {
		t.Errorf("fencing token %d is not greater than %d", later, earlier)
	}
}
