package redlocktest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Persistence says what a node still knows after Kill and Restart.
type Persistence int

const (
	// None: a restarted node is empty (appendonly no, save ""). The default,
	// and what a lock service must survive at the very least.
	None Persistence = iota
	// Everysec: appendonly yes, appendfsync everysec. A killed process may lose
	// its last writes, of up to two seconds: while an fsync is under way Redis
	// keeps back what it has not written yet (INFO's aof_buffer_length). What it
	// had written the kernel keeps; only power loss, which Kill does not
	// imitate, takes more. An embedded node loses nothing.
	Everysec
	// Always: appendonly yes, appendfsync always. Nothing that was answered is
	// lost.
	Always
)

// String returns the name of the constant.
func (p Persistence) String() string {
	return constant("Persistence", int(p), "None", "Everysec", "Always")
}

// constant is the name of value i of a type, whose constants count from 0.
func constant(kind string, i int, names ...string) string {
	if i < 0 || i >= len(names) {
		return fmt.Sprintf("%s(%d)", kind, i)
	}
	return names[i]
}

// Option changes what New and Start build.
type Option func(*config)

type config struct {
	n         int
	processes bool
	piped     bool
	proxied   bool
	tapped    bool
	faketime  bool
	rates     map[int]float64
	persist   Persistence
	args      []string
}

// Processes starts real redis-server processes on free ports instead of
// embedded nodes. They need redis-server on PATH (see RequireServer) and a
// Unix system; elsewhere Start returns an error. On Linux they die with this
// program however it ends; a program that is killed leaves their directories
// (redlocktest-*) in the directory for temporary files.
func Processes() Option { return func(c *config) { c.processes = true } }

// Piped makes embedded nodes that use no socket at all: the clients of
// Fleet.Clients and Node.Client dial over net.Pipe, so the fleet works inside a
// testing/synctest bubble, where it must be created. URLs leads nowhere then.
func Piped() Option { return func(c *config) { c.piped = true } }

// Persist sets what a Restart brings back; None without it.
func Persist(p Persistence) Option { return func(c *config) { c.persist = p } }

// Args adds arguments to the command line of every redis-server process, after
// our own, for example Args("--requirepass", "secret"). Embedded nodes have no
// command line: Start returns an error there.
//
// With --requirepass, Node.Client knows the password; Fleet.Clients and
// Fleet.URLs do not, so that a test can show what happens without one.
func Args(args ...string) Option {
	return func(c *config) { c.args = append(c.args, args...) }
}

// Proxied puts a TCP proxy before each process, so that Node.Delay, Node.Cut
// and the other faults of the network work there too. Embedded nodes always
// have that link: for them the option changes nothing.
func Proxied() Option { return func(c *config) { c.proxied = true } }

// Tapped makes Node.Tap work: every connection is cut into commands and
// replies from its beginning, which costs a little even without a tap. For
// processes it includes Proxied.
func Tapped() Option { return func(c *config) { c.tapped = true } }

// Faketime starts each process under libfaketime, so that Node.SetClock works.
// It needs Processes and the library (see RequireFaketime), as Debian's and
// Ubuntu's package faketime installs it; without, Start returns an error. A
// program that is killed leaves files of the library in /dev/shm.
func Faketime() Option { return func(c *config) { c.faketime = true } }

// ClockRate makes the wall clock of node i run factor times as fast as the real
// one, from the start of the fleet: 1.05 gains three seconds a minute, 0.5 runs
// at half speed. Timers and network delays keep their pace. It includes
// Faketime.
func ClockRate(i int, factor float64) Option {
	return func(c *config) { c.faketime, c.rates[i] = true, factor }
}

// Abilities says which faults the nodes of a fleet can suffer, beside Kill,
// Restart and Pause, which all can. The methods for the others panic, or return
// an error if they return one.
type Abilities struct {
	Empty   bool // RestartEmpty
	Network bool // Delay, Cut and their kin
	Tap     bool
	Clock   bool // SetClock
	Power   bool // PowerLoss
}

func (c *config) abilities() Abilities {
	network := !c.processes || c.proxied || c.tapped
	return Abilities{Empty: true, Network: network, Tap: c.tapped, Clock: c.faketime, Power: c.processes}
}

// fixed are the arguments that the fleet itself depends on.
var fixed = []string{"--port", "--dir", "--daemonize", "--logfile", "--bind"}

// validate names every fault at once.
func (c *config) validate() error {
	var faults []error
	fault := func(format string, args ...any) {
		faults = append(faults, fmt.Errorf("redlocktest: "+format, args...))
	}
	if c.n < 1 {
		fault("a fleet needs at least one node, not %d", c.n)
	}
	if c.n > maxNodes {
		fault("a fleet has at most %d nodes, not %d", maxNodes, c.n)
	}
	if c.persist < None || c.persist > Always {
		fault("unknown %v", c.persist)
	}
	if c.piped && c.processes {
		fault("Piped and Processes exclude each other: a process is reached over sockets only")
	}
	if !c.piped && inBubble() {
		fault("inside a synctest bubble only Piped works: a real socket would hang it")
	}
	if c.processes && !processesWork {
		faults = append(faults, errUnsupported)
	}
	if len(c.args) > 0 && !c.processes {
		fault("Args needs Processes: an embedded node has no command line")
	}
	if c.faketime && !c.processes {
		fault("Faketime and ClockRate need Processes: an embedded node has this program's clock")
	}
	if c.faketime {
		if _, err := preload(); err != nil {
			faults = append(faults, err)
		}
	}
	for i, r := range c.rates {
		if i < 0 || i >= c.n {
			fault("ClockRate for node %d of %d", i, c.n)
		}
		if !(r > 0 && r <= maxRate) {
			fault("ClockRate of %v: want more than 0 and at most %v", r, maxRate)
		}
	}
	for _, a := range c.args {
		if a = strings.ToLower(a); slices.Contains(fixed, a) {
			fault("Args must not set %s: the fleet sets it itself", a)
		}
	}
	return errors.Join(faults...)
}

// maxRate keeps a node's clock within what Redis can count.
const maxRate = 1000

// password is what --requirepass was given, or "".
func (c *config) password() string {
	pass := ""
	for i, a := range c.args {
		if strings.EqualFold(a, "--requirepass") && i+1 < len(c.args) {
			pass = c.args[i+1] // as in redis-server, the last one holds
		}
	}
	return pass
}
