package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/shortdir"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// TestScripts runs the command-line sessions in testdata and compares their output. The README there has the format.
func TestScripts(t *testing.T) { runScripts(t, "testdata", nil) }

// defaultScripts are the scripts that a plain go test runs. Together, all scripts would take half of its time.
var defaultScripts = []string{
	"testdata/addresses.txt", "testdata/doctor.txt", "testdata/exec-status.txt", "testdata/help.txt", "testdata/init.txt",
	"testdata/list.txt", "testdata/unlock.txt", "testdata/urls.txt", "testdata/usage.txt", "testdata/unix/job.txt",
}

// quickSlots and slowSlots are semaphores that each admit -parallel sessions. Slow sessions have a separate limit,
// because they spend nearly all of their time waiting.
var quickSlots, slowSlots chan struct{}

// namedSession is a session with the name of its subtest and the path of its script.
type namedSession struct {
	clitest.Session
	name, file string
}

// runScripts concurrently runs all sessions of the scripts in a directory. testdata/README.md describes the format. The
// sessions do not use t.Parallel, which might start a long session last.
func runScripts(t *testing.T, dir string, systemCommands commandFunc) {
	t.Parallel()
	runSession := func(session namedSession) {
		t.Run(session.name, func(t *testing.T) {
			if runtime.GOOS == "windows" && slices.ContainsFunc(session.Steps, mentionsExec) {
				t.Skip("the session runs Unix commands")
			}
			s := newScript(t, systemCommands)
			if !slices.Contains(defaultScripts, session.file) {
				slowtest.SkipUnlessEnabled(t)
				s.vars["timeout"] = "3s" // Many of these scripts use short TTLs, or wait for a node to time out.
			}
			for _, step := range session.Steps {
				s.requireOutput(step.Command, step.Want)
			}
		})
	}
	var running sync.WaitGroup
	startInOrder := func(sessions []namedSession, slots chan struct{}) {
		for _, session := range sessions {
			slots <- struct{}{}
			running.Go(func() {
				defer func() { <-slots }()
				runSession(session)
			})
		}
	}
	slow, quick := mustReadSessions(t, dir)
	running.Go(func() { startInOrder(slow, slowSlots) })
	startInOrder(quick, quickSlots)
	running.Wait()
}

// mustReadSessions parses the scripts in a directory. A session is slow if it starts with the command "slow".
func mustReadSessions(t *testing.T, dir string) (slow, quick []namedSession) {
	files, _ := filepath.Glob(dir + "/*.txt")
	if len(files) == 0 {
		t.Fatal("no scripts")
	}
	// The package testing numbers equal names in the order in which the subtests start, which differs between runs.
	countByName := map[string]int{}
	for _, file := range files {
		sessions, err := clitest.ParseScript(clitest.ReadFile(file))
		if err != nil {
			t.Errorf("%s: %v", file, err)
		}
		for _, session := range sessions {
			name := strings.TrimSpace(strings.TrimSuffix(filepath.Base(file), ".txt") + " " + session.Title)
			countByName[name]++
			if count := countByName[name]; count > 1 {
				name += fmt.Sprintf(", variant %d", count)
			}
			named := namedSession{Session: session, name: name, file: filepath.ToSlash(file)}
			if session.Steps[0].Command == "slow" {
				slow = append(slow, named)
			} else {
				quick = append(quick, named)
			}
		}
	}
	return slow, quick
}

func mentionsExec(step clitest.Step) bool { return strings.Contains(step.Command+step.Want, " exec ") }

// script is the state of a running session. Go tests also use it to run individual script commands.
type script struct {
	// Fleet holds the nodes of the session. It is nil until the command "nodes" has run.
	*redlocktest.Fleet
	// cluster is nil until the command "cluster" has run.
	cluster *redlocktest.Cluster
	t       *testing.T
	// systemCommands runs the commands that only some operating systems have. It may be nil.
	systemCommands commandFunc
	// vars holds the values of the script's $variables.
	vars map[string]string
	// secretValues are parts of lock values. They must not be printed, since they would let anybody take over a lock.
	secretValues []string
	// locks holds the lock that another client acquired last for each name.
	locks map[string]*redlock.Lock
	// proxyFleet holds the proxies that the command "proxies open" has put in front of the nodes.
	proxyFleet *redlocktest.Fleet
	// children are the processes that run in the background. Commands refer to the last one.
	children []*child
}

// commandFunc runs one command of a script, and returns the command's exit status and output.
type commandFunc func(s *script, words []string) (status int, stdout, stderr string)

func newScript(t *testing.T, systemCommands commandFunc) *script {
	testBinary, err := os.Executable()
	require.NoError(t, err)
	return &script{
		t:              t,
		systemCommands: systemCommands,
		locks:          map[string]*redlock.Lock{},
		vars: map[string]string{
			"dir":      shortdir.New(t),
			"redlock":  binary,
			"test":     testBinary,
			"timeout":  clitest.SlowTimeout.String(),
			"briskly":  "--ttl 8s --node-timeout 1s",
			"forever":  "while :; do sleep 0.05; done",
			"obedient": "sleep 1000 & trap 'kill $!; exit 5' USR1; echo ready; wait",
		},
	}
}

// scriptVariable matches a reference to a variable of the script.
var scriptVariable = regexp.MustCompile(`\$[a-z]+\d?`)

// expand replaces the script's variables in a text. Unknown variables stay, because they may belong to a shell.
func (s *script) expand(text string) string {
	return scriptVariable.ReplaceAllStringFunc(text, func(reference string) string {
		if value := s.vars[reference[1:]]; value != "" {
			return value
		}
		return reference
	})
}

// command is a parsed command line of a script.
type command struct {
	words []string
	// retry is true for a line that begins with "until", which is repeated until its output matches.
	retry bool
	// jsonFields are the fields after "| json", which are printed in place of the whole output.
	jsonFields []string
}

// parseCommand parses a command line whose variables are expanded, and checks its syntax.
func parseCommand(line string) (command, error) {
	line, retry := strings.CutPrefix(line, "until ")
	line, fields, hasFields := strings.Cut(line, " | json ")
	line, shellJob, hasShellJob := strings.Cut(line, " :: ")
	words, err := clitest.SplitWords(line)
	if err != nil {
		return command{}, err
	}
	if hasShellJob {
		words = append(words, "--", "sh", "-c", shellJob)
	}
	parsed := command{words: words, retry: retry, jsonFields: strings.Fields(fields)}
	if hasFields && len(parsed.jsonFields) == 0 {
		return command{}, errors.New("no fields after | json")
	}
	return parsed, checkSyntax(words)
}

// run runs one script command, and stops the test unless it succeeds without output.
func (s *script) run(line string) { s.requireOutput(line, "") }

// requireOutput runs one script command, and stops the test unless the output matches the pattern want.
func (s *script) requireOutput(line, want string) {
	cmd, err := parseCommand(s.expand(line))
	if err != nil {
		s.t.Fatalf("$ %s\n%v", line, err)
	}
	// Scripts insert characters into the password "hunter2", so each half is checked. The last two are demo violations.
	forbidden := []string{"hun", "ter2", "wrong4711", "OVERLAP", "TOKEN: w"}
	if !slices.Contains(cmd.words, "--values") {
		forbidden = append(forbidden, s.secretValues...)
	}
	retryLimit := time.Minute
	if strings.TrimSpace(want) == "" {
		// A command that waits for keys to vanish must not pass merely because they expire.
		retryLimit = clitest.SlowTTL / 2
	}
	for began := time.Now(); ; clitest.SleepBeforeRetry(began) {
		status, stdout, stderr := s.execute(cmd.words)
		if slices.ContainsFunc(forbidden, func(text string) bool { return strings.Contains(stdout+stderr, text) }) {
			s.t.Errorf("$ %s\nthe output contains a password, a lock value or a safety violation:\n%s%s", line, stdout, stderr)
		}
		got := cmd.transcript(status, stdout, stderr)
		statusExpected := status == 0 || strings.Contains(want, "exit ")
		if clitest.Matches(s.expand(want), got) && !strings.Contains(got, "\x1b") && statusExpected {
			return
		}
		if !cmd.retry || time.Since(began) > retryLimit {
			s.t.Fatalf("$ %s\n%s\nwant:\n%s", line, got, s.expand(want))
		}
	}
}

// transcript formats the result of a command in the way that scripts write it.
func (c command) transcript(status int, stdout, stderr string) string {
	text := stdout
	if len(c.jsonFields) > 0 {
		text = selectJSONFields(stdout, c.jsonFields)
	}
	for line := range strings.Lines(stderr) {
		text += "2> " + line
	}
	if status != 0 {
		text += fmt.Sprintln("exit", status)
	}
	return text
}

// selectJSONFields returns one line for each of the given fields of a JSON text, such as nodes.0.state.
func selectJSONFields(text string, fields []string) (lines string) {
	for _, field := range fields {
		value := json.RawMessage(text)
		for key := range strings.SplitSeq(field, ".") {
			// The value is either an object or a list, so one of the two decodings fails.
			var object map[string]json.RawMessage
			var list []json.RawMessage
			_ = json.Unmarshal(value, &object)
			_ = json.Unmarshal(value, &list)
			if i, err := strconv.Atoi(key); err == nil && i < len(list) {
				value = list[i]
			} else {
				value = object[key]
			}
		}
		lines += strings.Join(strings.Fields(field+": "+string(value)), " ") + "\n"
	}
	return lines
}
