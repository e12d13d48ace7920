package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"unsafe"
)

// tty is a terminal of 80 columns with a command in its foreground.
type tty struct {
	*child
	keys *os.File // what is written here is typed
	done chan struct{}
}

func (b bed) terminal(words ...string) tty {
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		missing(b.t, "terminal", "no terminals here: "+err.Error())
	}
	b.t.Cleanup(func() { _ = master.Close() })
	control := func(request uintptr, arg unsafe.Pointer) {
		if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, master.Fd(), request, uintptr(arg)); errno != 0 {
			b.t.Fatal(errno)
		}
	}
	var unlocked, n int32
	control(syscall.TIOCSPTLCK, unsafe.Pointer(&unlocked))
	control(syscall.TIOCGPTN, unsafe.Pointer(&n))
	control(syscall.TIOCSWINSZ, unsafe.Pointer(&[4]uint16{24, 80}))
	slave, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|syscall.O_NOCTTY, 0)
	must(b.t, err)
	defer slave.Close()
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = slave, slave, slave
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	y := tty{start(b.t, cmd, "REDLOCK_NODES="+b.list(), "TERM=xterm", "CI=", "NO_COLOR="), master, make(chan struct{})}
	screen, err := os.Create(y.out)
	must(b.t, err)
	go func() {
		_, _ = io.Copy(screen, master) // until the last who had it open has ended
		_ = screen.Close()
		close(y.done)
	}()
	return y
}

// types types something, and waits for what the screen is to show then.
func (y tty) types(keys string, shows ...string) {
	y.t.Helper()
	_, err := y.keys.WriteString(keys)
	must(y.t, err)
	for _, pattern := range shows {
		y.awaits(pattern)
	}
}

// shows waits for the end, and checks the exit status and the screen.
func (y tty) shows(status int, patterns ...string) {
	y.t.Helper()
	y.ends(status)
	<-y.done
	wantAll(y.t, y.text(), patterns...)
}

const ctrlC, ctrlD, ctrlU, ctrlZ = "\x03", "\x04", "\x15", "\x1a"

// In the foreground the command shares our process group, and what it has started is
// told from others all the same.
func TestJobInTerminal(t *testing.T) {
	stopped := func(heard string, status int, stop func(tty)) func(*testing.T, bed) {
		return func(t *testing.T, b bed) {
			y := b.terminal(b.execLine("--grace 15s", b.tidying()+"; echo next")...)
			y.awaits(`\n.*\n`)
			stop(y)
			y.shows(status, heard+" 1, is held")
		}
	}
	asks := func(signal string, status int) func(*testing.T, bed) {
		return func(t *testing.T, b bed) {
			shell := []string{"sh", "-mc", `"$0" "$@" & read go; kill -` + signal + ` $!; wait $!; echo "status $?."`}
			y := b.terminal(append(shell, b.execLine("", "read x </dev/tty; echo next")...)...)
			y.awaits("redlock: the command is stopped, since it asks for the terminal in the background; it keeps the lock until kill ")
			y.types("go\n")
			y.shows(0, fmt.Sprintf(`status %d\.`, status))
		}
	}
	scenes{
		"Ctrl-C":                             stopped("INT", 128+2, func(y tty) { y.types(ctrlC) }),
		"kill":                               stopped("TERM", 128+15, func(y tty) { y.signal(syscall.SIGTERM) }),
		"reads in the background, kill":      asks("TERM", 128+15),
		"reads in the background, kill -INT": asks("INT", 128+2),
		"reads what is typed, gets Ctrl-C once, and Ctrl-Z and fg work": func(t *testing.T, b bed) {
			shell := []string{"sh", "-mc", `"$0" "$@"; echo "stopped $?."; fg >/dev/null; echo "status $?."`}
			y := b.terminal(append(shell, b.execLine("", `trap 'n=$((n+1)); echo "INT $n"' INT; echo ready
				until [ "$x" = end ]; do read x && echo "read $x."; done # a trap ends a read
				echo "$n in all"; exit 9`)...)...)
			y.expect("ready")
			y.types("hello\n", "read hello")
			y.types(ctrlC, "INT 1")
			y.types(ctrlZ, fmt.Sprintf(`stopped %d\.$`, 128+syscall.SIGTSTP))
			y.types("end\n")
			y.shows(0, `read end\.\n1 in all\nstatus 9\.$`)
			b.free()
		},
		"has a group of its own, as an interactive shell": func(t *testing.T, b bed) {
			y := b.terminal(b.execLine("", `exec setsid sh -c 'trap "echo TERM; exit 3" TERM; echo ready; `+forever+`'`)...)
			y.expect("ready")
			kill(syscall.SIGTERM, -y.Process.Pid)
			y.shows(3, "TERM")
		},
		"is killed with redlock": func(t *testing.T, b bed) {
			y := b.terminal(b.execLine("", `trap '' HUP; sh -c '`+guardReady+`echo $$; `+forever+`'; echo next`)...)
			job := y.pid()
			y.signal(syscall.SIGKILL)
			gone(t, job)
		},
	}.play(t)
}

func TestTerminal(t *testing.T) {
	scenes{
		"exec says what it waits for, unless it is to be quiet": func(t *testing.T, b bed) {
			k := b.hold("a", "web-3 pid 4711")
			quiet, y := b.terminal(b.execLine("--quiet", "echo ran")...), b.terminal(b.execLine("", "echo ran")...)
			y.hear()
			must(t, k.Unlock(t.Context()))
			y.shows(0, `\Aredlock: waiting for "a": held by web-3 pid 4711 for \d+ s\nran\n\z`)
			quiet.shows(0, `\Aran\n\z`)
			b.Node(0).Kill()
			b.Node(1).Kill()
			y = b.terminal(b.execLine("", "echo ran")...)
			y.awaits(`redlock: waiting for "a": no quorum: 2 of 3 nodes did not vote`)
			y.types(ctrlC)
			y.shows(128 + 2)
		},
		"a lock that is lost during --min-hold was held while the command worked": func(t *testing.T, b bed) {
			y := b.terminal(b.execLine(briskly+"--name b --min-hold 1h", "exit 7")...)
			y.awaits(`redlock: keeping "a", "b" for another 59 min`)
			must(t, b.library().ForceUnlock(t.Context(), "b"))
			y.shows(7, `^redlock: "a", "b": lock lost: node .*: its key was deleted.*; the command had ended with status 7, `+
				`and others may run before the time of --min-hold is over$`)
		},
		"unlock takes nothing but the name for a yes": func(t *testing.T, b bed) {
			b.hold("a", "web-3")
			for _, answer := range []string{"yes\n", ctrlD, "a\n"} {
				y := b.terminal(binary, "unlock", "a", "--node-timeout", "3s")
				y.awaits("type its name: ")
				y.types(answer)
				y.shows(when(answer == "a\n", exitOK, exitBroken), `^  a  is held by web-3`, `If its holder lives`)
			}
			b.free()
		},
		"tables have colours, and fit in": func(t *testing.T, b bed) {
			b.hold("a", "web-3.example.com pid 4711")
			b.Node(2).Kill()
			for command, status := range map[string]int{"doctor": exitBroken, "inspect a": exitOK} {
				y := b.terminal(append([]string{binary}, strings.Fields(command+" --node-timeout 3s")...)...)
				y.shows(status, `^     NODE `, `\A(.{0,80}\n)+\z`)
				wantAll(t, read(y.out), "\x1b\\[1;31m")
			}
		},
		"bench tells each row in the place of the last, and shows those that it has": func(t *testing.T, b bed) {
			y := b.terminal(binary, "bench", "--each", "200ms", "--ttl", slowTTL.String(), "--node-timeout", "3s")
			y.awaits("3 of 8")
			y.types(ctrlC)
			y.shows(exitNothing, `^1 of 8: the first node alone, 1 at once …2 of 8: `, `PER SECOND`, `^  a name each, 1 at once +[1-9]`,
				`^redlock: interrupted$`)
		},
		"the demo is drawn in the second buffer, and leaves its verdict": func(t *testing.T, b bed) {
			y := b.terminal(binary, "demo", "--workers", "1", "--ttl", "10s")
			y.awaits(`your nodes, no faults injected(.*\n)+  quorum  yes(.*\n)+  acquired [1-9]`)
			y.types(ctrlC)
			_ = y.Wait()
			<-y.done
			wantAll(t, read(y.out), `\A`+regexp.QuoteMeta(enter), regexp.QuoteMeta(leave)+`\r\n.*verdict`, "\x1b\\[32m")
		},
		"bash completes": func(t *testing.T, b bed) {
			if _, err := exec.LookPath("bash"); err != nil {
				missing(t, "terminal", err.Error())
			}
			y := b.terminal("env", "PS1=> ", "HISTFILE=", "bash", "--norc", "--noprofile", "-i")
			y.types("source <("+binary+" completion bash); echo so''urced\n", "sourced")
			y.types("redlock insp\t", "redlock inspect ")
			y.types(ctrlU+"redlock exec --name a --min\t", "--name a --min-hold ")
			y.types(ctrlU+"redlock chaos rep\t--ti\t", "chaos replay --times ")
			y.types(ctrlU+"redlock completion f\t", "completion fish ")
			y.types(ctrlU+"redlock exec --name doctor -- basenam\t", "-- basename ")
			y.types(ctrlU+"redlock exec -- cat testd\t", "cat testdata/")
			y.types(ctrlU + "exit 0\n")
			y.shows(0)
		},
	}.play(t)
}
