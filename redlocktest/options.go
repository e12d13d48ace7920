package redlocktest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/limits"
	"github.com/quorumlock/redlock/internal/test/process"
)

// Persistence determines which data a node retains after Kill and Restart.
type Persistence int

const (
	// None disables persistence (appendonly no, save ""), so a restarted node is empty. It is the default, because a
	// lock service must at a minimum tolerate this case.
	None Persistence = iota
	// Everysec sets appendonly yes and appendfsync everysec. A killed process may lose its last two seconds of writes,
	// because Redis postpones writing to the file while an fsync is in progress (see aof_buffer_length in INFO). Data
	// that Redis has already written to the file is retained by the kernel after Kill, but can be discarded by
	// PowerLoss. An embedded node loses no data.
	Everysec
	// Always sets appendonly yes and appendfsync always. No acknowledged write is lost.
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

// Option configures the fleet or cluster created by New, Start, NewCluster or StartCluster.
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

// Processes runs real redis-server processes on free ports instead of embedded nodes. It requires a Unix system with
// redis-server on PATH (see [RequireServer]); otherwise Start returns an error. On Linux, the servers are terminated
// when the parent process exits for any reason. If the parent process is killed, their data directories (redlocktest-*)
// are left in the system's temporary directory.
//
// If redis-server is a wrapper script, it must start the server with exec. Otherwise Start fails and leaves servers
// running.
func Processes() Option { return func(c *config) { c.processes = true } }

// Piped creates embedded nodes that do not use sockets. Clients returned by Fleet.Clients and Node.Client connect
// through net.Pipe, so the fleet works in a testing/synctest bubble, provided that it is created inside the bubble. The
// URLs of a Piped fleet cannot be dialed.
func Piped() Option { return func(c *config) { c.piped = true } }

// Persist sets the persistence mode, which determines what data survives a Restart. The default is None.
func Persist(p Persistence) Option { return func(c *config) { c.persistence = p } }

// Args appends arguments to the command line of every redis-server process, for example Args("--requirepass",
// "secret"). Embedded nodes have no command line, so Start returns an error unless Processes is also set.
//
// If --requirepass is set, Node.Client authenticates automatically. Fleet.Clients and Fleet.URLs omit the password so
// that tests can exercise authentication failures.
func Args(args ...string) Option {
	copies := make([]string, len(args))
	for i, arg := range args {
		copies[i] = strings.Clone(arg)
	}
	return func(c *config) { c.serverArgs = append(c.serverArgs, copies...) }
}

// Proxied places a TCP proxy in front of each real process to enable Node.Delay, Node.Cut and the other network faults.
// It has no effect on embedded nodes, which always use a proxy.
func Proxied() Option { return func(c *config) { c.proxied = true } }

// Tapped enables [Node.Tap]. Traffic on every connection is parsed into commands and replies from the moment it opens,
// which adds a small overhead even when no tap is installed. For real processes, Tapped implies Proxied.
func Tapped() Option { return func(c *config) { c.tapped = true } }

// Faketime runs each process under libfaketime to enable [Node.SetClock]. It requires the Processes option, and the
// library must be installed at the location used by the Debian and Ubuntu faketime package (see [RequireFaketime]).
// Start returns an error if either requirement is not met, or if the server does not run under libfaketime. Debian's
// builds of Redis 8 and Valkey 8 need the libfaketime of Debian 13 or later. If the parent process is killed, older
// versions of libfaketime leave files in /dev/shm.
func Faketime() Option { return func(c *config) { c.faketime = true } }

// ClockRate sets the speed of node i's wall clock relative to real time, beginning when the fleet starts. For example,
// with a factor of 1.05 the clock gains three seconds per minute, and with 0.5 it runs at half speed. Timers and
// network delays are not affected. ClockRate implies Faketime.
func ClockRate(i int, factor float64) Option {
	return func(c *config) {
		c.faketime = true
		c.clockRates[i] = factor
	}
}

// Abilities describes the optional faults that a fleet's nodes support. Kill, Restart and Pause are always supported.
// Calling the method for an unsupported fault panics or returns an error.
type Abilities struct {
	// Empty is true if RestartEmpty is supported.
	Empty bool
	// Network is true if Delay, Cut, CutIn, CutOut, ResetConnections and CloseConnections are supported. If both
	// Network and Empty are true, Replicate, Demote, Promote, RejectLogins and AcceptLogins are also supported.
	Network bool
	// Tap is true if Node.Tap is supported.
	Tap bool
	// Clock is true if SetClock is supported.
	Clock bool
	// Power is true if PowerLoss is supported.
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
	maxNodes = limits.Nodes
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
