package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func TestScripts(t *testing.T) { playAll(t, "testdata", nil) }

// playAll plays the sessions in a folder, side by side. The README of testdata says how they read.
func playAll(t *testing.T, dir string, more verbs) {
	t.Parallel()
	files, _ := filepath.Glob(dir + "/*.txt")
	if len(files) == 0 {
		t.Fatal("no scripts")
	}
	for _, file := range files {
		for _, text := range sessions(read(file)) {
			title, steps, _ := strings.Cut(text, "\n$ ")
			t.Run(strings.TrimSuffix(filepath.Base(file), ".txt")+strings.TrimRight(title, "\n"), func(t *testing.T) {
				if runtime.GOOS == "windows" && strings.Contains(steps, " exec ") {
					t.Skip("its jobs are those of Unix")
				}
				t.Parallel()
				s := newScript(t, more)
				for step := range strings.SplitSeq(steps, "\n$ ") {
					command, want, _ := strings.Cut(step, "\n")
					for _, command := range variants(command) {
						s.play(command, want)
					}
				}
			})
		}
	}
}

// sessions are those of a file, each with its title, if it has one, and without comments.
func sessions(file string) (all []string) {
	for text := range strings.SplitSeq("\n"+strings.ReplaceAll(file, "\n> ", " "), "\n##") {
		head, rest, _ := strings.Cut(comments.ReplaceAllString(text, ""), "\n\n$ ")
		switch {
		case !strings.Contains(head, "\n$ "):
		case rest == "":
			all = append(all, head)
		default:
			for _, head := range variants(head) {
				all = append(all, head+"\n\n$ "+rest)
			}
		}
	}
	return all
}

var (
	comments = regexp.MustCompile(`(?m)^#.*\n`)
	either   = regexp.MustCompile(`\{[^{}]*\|[^{}]*\}`)
	variable = regexp.MustCompile(`\$[a-z]+\d?`)
	aWord    = regexp.MustCompile(`'[^']*'|"(\\.|[^"])*"|\S+`)
	wildcard = regexp.MustCompile("(?m)^\\.\\.\\.\n|\\*|`[^`]*`")
)

// variants are the texts that one with {this|that} in it stands for.
func variants(text string) (all []string) {
	at := either.FindStringIndex(text)
	if at == nil {
		return []string{text}
	}
	for one := range strings.SplitSeq(text[at[0]+1:at[1]-1], "|") {
		all = append(all, variants(text[:at[0]]+one+text[at[1]:])...)
	}
	return all
}

// matches says whether an output is the one that a script has.
func matches(want, got string) bool {
	want, got = strings.TrimRight(want, "\n")+"\n", strings.TrimRight(got, "\n")+"\n"
	pattern, wild := "^", wildcard.FindAllString(want, -1)
	for i, literal := range wildcard.Split(want, -1) {
		pattern += regexp.QuoteMeta(literal)
		if i < len(wild) {
			special := map[string]string{"...\n": `(.*\n)*`, "*": `.*`}[wild[i]]
			pattern += "(" + when(special == "", strings.Trim(wild[i], "`"), special) + ")"
		}
	}
	return regexp.MustCompile(pattern + "$").MatchString(got)
}

// script is one that is being played.
type script struct {
	*redlocktest.Fleet
	t      *testing.T
	more   verbs
	vars   map[string]string
	values []string                 // ends and beginnings of those of locks: with them anybody could take these over
	locks  map[string]*redlock.Lock // the last of each name
	before *redlocktest.Fleet       // proxies
	kids   []*child                 // that run in the background; commands are about the last
}

// verbs does commands that only some systems have.
type verbs func(s *script, words []string) (status int, stdout, stderr string)

func newScript(t *testing.T, more verbs) *script {
	test, err := os.Executable()
	must(t, err)
	return &script{t: t, more: more, locks: map[string]*redlock.Lock{}, vars: map[string]string{
		"dir":      t.TempDir(),
		"redlock":  binary,
		"test":     test,
		"briskly":  "--ttl 8s --node-timeout 1s",
		"forever":  "while :; do sleep 0.05; done",
		"obedient": "sleep 1000 & trap 'kill $!; exit 5' USR1; echo ready; wait",
	}}
}

func (s *script) expand(text string) string {
	return variable.ReplaceAllStringFunc(text, func(name string) string { return when(s.vars[name[1:]] == "", name, s.vars[name[1:]]) })
}

// play does one command, and compares its output.
func (s *script) play(command, want string) {
	line, patient := strings.CutPrefix(s.expand(command), "until ")
	line, fields, picks := strings.Cut(line, " | json ")
	line, job, shell := strings.Cut(line, " :: ")
	words := aWord.FindAllString(line, -1)
	for i, word := range words {
		if words[i] = strings.Trim(word, "'"); word[0] == '"' {
			words[i], _ = strconv.Unquote(word)
		}
	}
	if shell {
		words = append(words, "--", "sh", "-c", job)
	}
	secrets := []string{"hun", "ter2", "wrong4711", "OVERLAP", "TOKEN: w"}
	if !slices.Contains(words, "--values") {
		secrets = append(secrets, s.values...)
	}
	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		status, out, errs := s.do(words)
		if slices.ContainsFunc(secrets, func(secret string) bool { return strings.Contains(out+errs, secret) }) {
			s.t.Errorf("$ %s\ntells a password, a value, or of a broken promise:\n%s%s", command, out, errs)
		}
		if picks {
			out = pick(out, strings.Fields(fields))
		}
		for line := range strings.Lines(errs) {
			out += "2> " + line
		}
		out += when(status == 0, "", fmt.Sprintln("exit", status))
		if matches(s.expand(want), out) && !strings.Contains(out, "\x1b") && (status == 0 || strings.Contains(want, "exit ")) {
			return
		}
		if !patient || time.Since(began) > when(strings.TrimSpace(want) == "", slowTTL/2, time.Minute) { // not until keys expire
			s.t.Fatalf("$ %s\n%s\nwant:\n%s", command, out, s.expand(want))
		}
	}
}

// pick is a line for each of some fields of a JSON text, such as nodes.0.state.
func pick(text string, fields []string) (lines string) {
	for _, field := range fields {
		value := json.RawMessage(text)
		for key := range strings.SplitSeq(field, ".") {
			var object map[string]json.RawMessage
			var list []json.RawMessage
			_, _ = json.Unmarshal(value, &object), json.Unmarshal(value, &list) // it is one of them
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

// redlock runs the command on the nodes of the script, if it names no others.
func (s *script) redlock(env, args []string) (status int, stdout, stderr string) {
	if s.Fleet != nil && !slices.Contains([]string{"chaos", "version"}, args[0]) {
		usual := when(args[0] == "demo", nil, []string{"--node-timeout", slowTimeout.String()})
		if args[0] == "exec" || args[0] == "bench" {
			usual = append(usual, "--ttl", s.vars["maxttl"])
		}
		if !slices.Contains(args, "--nodes") && len(env) == 0 {
			usual = append(usual, "--nodes", s.vars["nodes"])
		}
		args = slices.Insert(args, 1, usual...)
	}
	// A job has the streams of the process, and the chaos suite starts its program again.
	if len(env) == 0 && (s.Fleet == nil || !slices.Contains([]string{"exec", "demo", "chaos"}, args[0])) {
		return inside(args...)
	}
	k := start(s.t, exec.Command(binary, args...), env...)
	_ = k.Wait()
	return k.ProcessState.ExitCode(), read(k.out), read(k.errs)
}

// do does what the words of a line say.
func (s *script) do(words []string) (status int, stdout, stderr string) {
	if i := slices.Index(words, "redlock"); i >= 0 {
		return s.redlock(words[:i], slices.Clone(words[i+1:]))
	}
	ctx, meta := s.t.Context(), redlock.Meta(words[len(words)-1])
	switch verb, arg := words[0], append(words, "")[1]; verb {
	case "nodes":
		s.nodes(arg, words[2:])
	case "judge":
		stdout = judged(s.t, int(arg[0]-'0'), words[2:])
	case "set":
		s.vars[arg] = strings.Join(words[2:], ",")
	case "let":
		for _, word := range words[1:] {
			name, value, _ := strings.Cut(word, "=")
			s.vars[name] = value
		}
	case "hold":
		s.took(s.library().Lock(ctx, arg, meta, redlock.Wait(slowTTL)))
	case "share":
		s.took(s.library().RLock(ctx, arg, when(len(words) > 2, []redlock.LockOption{meta}, nil)...))
	case "permit":
		s.took(s.library().Semaphore(arg, int(words[2][0]-'0')).Acquire(ctx, meta))
	case "release":
		must(s.t, s.locks[arg].Unlock(ctx))
	case "force":
		must(s.t, s.library().ForceUnlock(ctx, arg))
	case "want":
		go s.library().Lock(ctx, arg)
	case "leftovers":
		figure, where := lookLeft(s.library(), arg, 0)
		stdout = figure.text + " " + where
	case "keys":
		keys := s.Keys(arg)
		for _, key := range slices.Sorted(maps.Keys(keys)) {
			stdout += fmt.Sprintf("%s on %d\n", key, len(keys[key]))
		}
	case "cat":
		stdout = read(arg)
	case "write":
		must(s.t, os.WriteFile(arg, []byte(words[2]), 0o700))
	case "node":
		for _, i := range arg {
			must(s.t, s.touch(s.Node(int(i-'1')), words[2], words[3:]))
		}
	default:
		return s.more(s, words)
	}
	return 0, stdout, ""
}
