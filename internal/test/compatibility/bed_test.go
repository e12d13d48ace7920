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

	"github.com/quorumlock/redlock/internal/test/compatibility"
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

// layout is a way to deploy and address servers.
type layout struct {
	name string
	// since is the first release that can use the layout, or "" for all.
	since  compatibility.Release
	deploy func(*testing.T) deployment
}

// deployment is the running servers of a layout.
type deployment struct {
	urls    []string
	servers []*redlocktest.Node
	// replicas follow the only server of a layout with a Sentinel.
	replicas []*redlocktest.Node
}

var (
	threeMasters    = layout{"three masters", "", masters(3, "")}
	namespace       = layout{"namespace", "85c2d61", masters(3, "?namespace=shop:")}
	groupsOfMasters = layout{"groups of masters", "85c2d61", masters(6, "?groups=2")}
	clusterVoters   = layout{"cluster voters", "85c2d61", cluster("")}
	sentinel        = layout{"Sentinel", "3376dd3c", behindSentinel}

	allLayouts = []layout{
		{"one master", "", masters(1, "")},
		threeMasters,
		namespace,
		groupsOfMasters,
		clusterVoters,
		sentinel,
		{"cluster groups in a namespace", "85c2d61", cluster("&groups=2&namespace=shop:")},
		{"witness guard", "85c2d61", serviceWithoutInfo},
	}
)

func masters(count int, query string) func(*testing.T) deployment {
	return func(t *testing.T) deployment {
		d := deployment{servers: redlocktest.New(t, count, redlocktest.Processes()).Nodes()}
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

// behindSentinel starts a master with three replicas, so that it needs two of them.
func behindSentinel(t *testing.T) deployment {
	nodes := redlocktest.New(t, 4, redlocktest.Processes(), redlocktest.Args("--repl-diskless-sync-delay", "0")).Nodes()
	d := deployment{servers: nodes[:1], replicas: nodes[1:]}
	host, port, err := net.SplitHostPort(nodes[0].Addr())
	require.NoError(t, err)
	for _, replica := range d.replicas {
		require.NoError(t, replica.Client().Do(t.Context(), "REPLICAOF", host, port).Err())
	}
	d.awaitReplicas(t, len(d.replicas))
	d.urls = []string{"redis+sentinel://" + sentineltest.Start(t, port) + "?master_name=" + sentineltest.MasterName}
	return d
}

func (d deployment) awaitReplicas(t *testing.T, count int) {
	t.Helper()
	await(t, "the master lists its replicas", func() bool {
		info := d.servers[0].Client().Info(t.Context(), "replication").Val()
		return strings.Count(info, "state=online") == count
	})
}

func serviceWithoutInfo(t *testing.T) deployment {
	fleet := redlocktest.New(t, 1, redlocktest.Processes(), redlocktest.Args(serviceproxy.ServerArgs()...))
	proxy := serviceproxy.Start(t, fleet.Node(0).Addr())
	return deployment{urls: []string{"redis://" + proxy.Addr() + "?guard=witness"}, servers: fleet.Nodes()}
}

// bed is a release, and new servers of a layout that the release can use.
type bed struct {
	deployment
	release compatibility.Release
	// old is the client program of the release.
	old version
}

// kind is a kind of lock: a method of Client, with those fields of its Request that do not change.
type kind struct {
	method   string
	permits  int
	duration time.Duration
}

var (
	exclusive = kind{method: "Exclusive"}
	shared    = kind{method: "Shared"}
	set       = kind{method: "Set"}
	leading   = kind{method: "Leader"}
)

func lease(d time.Duration) kind   { return kind{method: "Lease", duration: d} }
func ownTTL(d time.Duration) kind  { return kind{method: "OwnTTL", duration: d} }
func minHold(d time.Duration) kind { return kind{method: "MinHold", duration: d} }
func permitOf(permits int) kind    { return kind{method: "Permit", permits: permits} }
func permitSetOf(permits int) kind { return kind{method: "PermitSet", permits: permits} }

func (k kind) request(name string, wait bool) Request {
	return Request{Name: name, Wait: wait, Permits: k.permits, Duration: k.duration}
}

// process is a running client. Its methods fail the test if a call returns an error.
type process struct {
	version
	t       *testing.T
	command *exec.Cmd
	client  *rpc.Client
}

// start runs a client that has opened the nodes, until the test ends.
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
	call[Nothing](p, method, settings)
	return p
}

// kill ends the process, which leaves its locks on the nodes.
func (p *process) kill() {
	_ = p.command.Process.Kill()
	_ = p.command.Wait()
}

// pending is a call that is under way.
type pending[Result any] struct {
	process *process
	call    *rpc.Call
	result  Result
}

func begin[Result, Argument any](p *process, method string, argument Argument) *pending[Result] {
	c := &pending[Result]{process: p}
	c.call = p.client.Go("Client."+method, argument, &c.result, nil)
	return c
}

func (c *pending[Result]) hasReturned() bool { return len(c.call.Done) > 0 }

func (c *pending[Result]) await() Result {
	c.process.t.Helper()
	<-c.call.Done
	if c.call.Error != nil {
		c.process.t.Fatalf("%s: %s(%+v): %v", c.process.name, c.call.ServiceMethod, c.call.Args, c.call.Error)
	}
	return c.result
}

func call[Result, Argument any](p *process, method string, argument Argument) Result {
	p.t.Helper()
	return begin[Result](p, method, argument).await()
}

func (p *process) beginToWait(k kind, name string) *pending[Grant] {
	return begin[Grant](p, k.method, k.request(name, true))
}

func (p *process) take(k kind, name string) Grant {
	p.t.Helper()
	return p.beginToWait(k, name).await()
}

func (p *process) wantRefused(k kind, name string) {
	p.t.Helper()
	if grant := call[Grant](p, k.method, k.request(name, false)); !grant.Refused {
		p.t.Fatalf("two holders: %s is granted %s %+v", p.name, k.method, grant)
	}
}

func (p *process) extend(name string) {
	p.t.Helper()
	call[Nothing](p, "Extend", name)
}

func (p *process) unlock(name string) {
	p.t.Helper()
	call[Nothing](p, "Unlock", name)
}

func wantRising(t *testing.T, earlier, later uint64) {
	t.Helper()
	if later <= earlier {
		t.Errorf("the token %d is not above %d", later, earlier)
	}
}

func await(t *testing.T, what string, isTrue func() bool) {
	t.Helper()
	for deadline := time.Now().Add(callTimeout); !isTrue(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("not true after %v: %s", callTimeout, what)
		}
	}
}
