package redlocktest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/test/process"
)

// Persistence says which data a node still has after Kill and Restart.
type Persistence int

const (
	// None means that a restarted node is empty (appendonly no, save ""). It is the default, and the least that a
	// lock service must survive.
	None Persistence = iota
	// Everysec means appendonly yes and appendfsync everysec. A killed process may lose the writes of its last two
	// seconds, because Redis postpones writing to the file while an fsync is in progress (see aof_buffer_length in
	// INFO). The kernel keeps what Redis has written, so only PowerLoss loses more. An embedded node loses
	// nothing.
	Everysec
	// Always means appendonly yes and appendfsync always. No acknowledged write is lost.
	Always
)

// String returns the name of the constant.
func (p Persistence) String() string {
	return constantName("Persistence", int(p), "None", "Everysec", "Always")
}

// constantName returns names[i], the name of a constant of a type whose constants count from 0. For an unknown
// value, it returns a text such as Fate(7).
func constantName(typeName string, i int, names ...string) string {
	if i < 0 || i >= len(names) {
		return fmt.Sprintf("%s(%d)", typeName, i)
	}
	return names[i]
}

// Option changes what New, Start, NewCluster and StartCluster build.
type Option func(*config)

// config holds the arguments of Start. Each boolean field is set by the option of the same name.
type config struct {
	nodeCount int
	processes bool
	piped     bool
	proxied   bool
	tapped    bool
	faketime  bool
	// clockRates holds the factors that were given to ClockRate, by the index of the node.
	clockRates  map[int]float64
	persistence Persistence
	// serverArgs holds the command-line arguments that were given to Args.
	serverArgs []string
	// replicas and nodeTimeout are the arguments of ClusterReplicas and ClusterNodeTimeout. Both are 0 for a fleet.
	replicas    int
	nodeTimeout time.Duration
}

// newConfig returns the configuration of a fleet, which is not validated yet.
func newConfig(nodeCount int, opts []Option) *config {
	cfg := &config{nodeCount: nodeCount, clockRates: map[int]float64{}}
	for _, option := range opts {
		option(cfg)
	}
	return cfg
}

// Processes starts real redis-server processes on free ports instead of
// embedded nodes. They need redis-server on PATH (see RequireServer) and a
// Unix system; elsewhere Start returns an error. On Linux they die with this
// program however it ends; a program that is killed leaves their directories
// (redlocktest-*) in the directory for temporary files.
func Processes() Option { return func(c *config) { c.processes = true } }

// Piped makes embedded nodes that use no socket at all. The clients of Fleet.Clients and Node.Client connect
// through net.Pipe, so the fleet works in a testing/synctest bubble, provided that it is created inside the
// bubble. The URLs of a piped fleet cannot be dialed.
func Piped() Option { return func(c *config) { c.piped = true } }

// Persist sets which data survive a Restart. The default is None.
func Persist(p Persistence) Option { return func(c *config) { c.persistence = p } }

// Args appends arguments to the command line of every redis-server process, for example Args("--requirepass",
// "secret"). Embedded nodes have no command line, so Start returns an error without Processes.
//
// With --requirepass, Node.Client knows the password. Fleet.Clients and Fleet.URLs do not, so that a test can
// show what happens without the password.
func Args(args ...string) Option {
	copies := make([]string, len(args))
	for i, arg := range args {
		copies[i] = strings.Clone(arg)
	}
	return func(c *config) { c.serverArgs = append(c.serverArgs, copies...) }
}

// Proxied puts a TCP proxy in front of each process, so that Node.Delay, Node.Cut and the other network faults
// work on processes too. Embedded nodes always have a proxy, so the option does not affect them.
func Proxied() Option { return func(c *config) { c.proxied = true } }

// Tapped makes Node.Tap work. Every connection is then split into commands and replies from its start, which
// costs a little time even while no tap is set. For processes, Tapped implies Proxied.
func Tapped() Option { return func(c *config) { c.tapped = true } }

// Faketime starts each process under libfaketime, so that Node.SetClock works. Start returns an error without
// the option Processes, or if the library is not where the package faketime of Debian and Ubuntu installs it
// (see RequireFaketime). It also does if the server crashes under the library, as Debian's builds of Redis 8 and
// Valkey 8 do. A program that is killed leaves files of the library in /dev/shm.
func Faketime() Option { return func(c *config) { c.faketime = true } }

// ClockRate makes the wall clock of node i run factor times as fast as the real
// one, from the start of the fleet: 1.05 gains three seconds a minute, 0.5 runs
// at half speed. Timers and network delays keep their pace. It includes
// Faketime.
func ClockRate(i int, factor float64) Option {
	return func(c *config) {
		c.faketime = true
		c.clockRates[i] = factor
	}
}

// Abilities says which faults the nodes of a fleet support, besides Kill, Restart and Pause, which all nodes
// support. The method for an unsupported fault panics or returns an error.
type Abilities struct {
	// Empty is true if RestartEmpty works.
	Empty bool
	// Network is true if Delay, Cut, CutIn, CutOut, ResetConnections and CloseConnections work. If Empty is true as
	// well, so do Replicate, Demote, Promote, RejectLogins and AcceptLogins.
	Network bool
	// Tap is true if Node.Tap works.
	Tap bool
	// Clock is true if SetClock works.
	Clock bool
	// Power is true if PowerLoss works.
	Power bool
}

func (c *config) abilities() Abilities {
	network := !c.processes || c.proxied || c.tapped
	return Abilities{Empty: true, Network: network, Tap: c.tapped, Clock: c.faketime, Power: c.processes}
}

// reservedFlags lists the flags of redis-server that Args must not set, because the fleet depends on their
// values.
var reservedFlags = []string{"--port", "--dir", "--daemonize", "--logfile", "--bind"}

// validate returns one error that lists every invalid argument and every combination of options that cannot
// work.
func (c *config) validate() error {
	var errs []error
	reject := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("redlocktest: "+format, args...))
	}
	if c.nodeCount < 1 {
		reject("a fleet requires at least one node, got %d", c.nodeCount)
	}
	if c.nodeCount > maxNodes {
		reject("a fleet supports at most %d nodes, got %d", maxNodes, c.nodeCount)
	}
	if c.persistence < None || c.persistence > Always {
		reject("unknown %v", c.persistence)
	}
	if c.piped && c.processes {
		reject("Piped and Processes are mutually exclusive: a redis-server process is reachable only through sockets")
	}
	if !c.piped && inBubble() {
		reject("the Piped option is required inside a synctest bubble: a real socket would hang the test")
	}
	if c.processes && !process.Supported {
		errs = append(errs, process.ErrUnsupported)
	}
	if len(c.serverArgs) > 0 && !c.processes {
		reject("Args requires Processes: an embedded node has no command line")
	}
	if c.faketime && !c.processes {
		reject("Faketime and ClockRate require Processes: an embedded node uses the clock of the current process")
	}
	if c.faketime {
		if err := checkFaketime(); err != nil {
			errs = append(errs, err)
		}
	}
	for i, rate := range c.clockRates {
		if i < 0 || i >= c.nodeCount {
			reject("ClockRate: node index %d is out of range for a fleet of size %d", i, c.nodeCount)
		}
		if !(rate > 0 && rate <= maxClockRate) {
			reject("invalid ClockRate %v: must be greater than 0 and at most %v", rate, maxClockRate)
		}
	}
	for _, arg := range c.serverArgs {
		flag := strings.ToLower(arg)
		if slices.Contains(reservedFlags, flag) {
			reject("Args must not set %s: the flag is managed by the fleet", flag)
		}
	}
	return errors.Join(errs...)
}

const (
	// maxNodes is the size of the largest fleet that Start accepts.
	maxNodes = 1000
	// maxClockRate is the largest factor for ClockRate. The limit keeps a node's time within what Redis can represent.
	maxClockRate = 1000
)

// password returns the value of --requirepass among the arguments of Args, or "" if there is none.
func (c *config) password() string {
	password := ""
	for i, arg := range c.serverArgs {
		if strings.EqualFold(arg, "--requirepass") && i+1 < len(c.serverArgs) {
			password = c.serverArgs[i+1] // As in redis-server, the last occurrence wins.
		}
	}
	return password
}
