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

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// TestScripts plays the sessions in testdata. Its README says how they read.
func TestScripts(t *testing.T) {
	t.Parallel()
	files, _ := filepath.Glob("testdata/*.txt")
	if len(files) == 0 {
		t.Fatal("no scripts")
	}
	for _, file := range files {
		head, rest, _ := strings.Cut(comments.ReplaceAllString(read(file), ""), "\n\n")
		for _, head := range variants(head) {
			t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
				if runtime.GOOS == "windows" && strings.Contains(rest, " exec ") {
					t.Skip("its jobs are those of Unix")
				}
				t.Parallel()
				s := script{bed: bed{t: t}, vars: map[string]string{"dir": t.TempDir(), "redlock": binary}}
				for _, step := range strings.Split("\n"+head+"\n\n"+rest, "\n$ ")[1:] {
					command, want, _ := strings.Cut(step, "\n")
					for _, command := range variants(command) {
						s.play(command, want)
					}
				}
			})
		}
	}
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
	bed
	vars   map[string]string
	values []string // ends and beginnings of those of locks: with them anybody could take these over
}

func (s *script) expand(text string) string {
	return variable.ReplaceAllStringFunc(text, func(name string) string { return when(s.vars[name[1:]] == "", name, s.vars[name[1:]]) })
}

// play does one command, and compares its output.
func (s *script) play(command, want string) {
	line, patient := strings.CutPrefix(s.expand(command), "until ")
	line, fields, picks := strings.Cut(line, " | json ")
	words := aWord.FindAllString(line, -1)
	for i, word := range words {
		if words[i] = strings.Trim(word, "'"); word[0] == '"' {
			words[i], _ = strconv.Unquote(word)
		}
	}
	secrets := []string{"hun", "ter2", "wrong4711"}
	if !slices.Contains(words, "--values") {
		secrets = append(secrets, s.values...)
	}
	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		status, out, errs := s.do(words)
		if slices.ContainsFunc(secrets, func(secret string) bool { return strings.Contains(out+errs, secret) }) {
			s.t.Errorf("$ %s\ntells a password or a value:\n%s%s", command, out, errs)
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
		if !patient || time.Since(began) > slowTTL/2 { // not until keys expire
			s.t.Errorf("$ %s\n%s\nwant:\n%s", command, out, s.expand(want))
			return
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
	switch verb, arg := words[0], words[1]; verb {
	case "nodes":
		s.nodes(arg, words[2:])
	case "judge":
		stdout = judged(s.t, int(arg[0]-'0'), words[2:])
	case "set":
		s.vars[arg] = strings.Join(words[2:], ",")
	case "hold":
		s.took(s.hold(arg, words[2]))
	case "share":
		s.took(s.everywhere(s.library().RLock(ctx, arg, when(len(words) > 2, []redlock.LockOption{meta}, nil)...)))
	case "permit":
		s.took(s.everywhere(s.library().Semaphore(arg, int(words[2][0]-'0')).Acquire(ctx, meta)))
	case "want":
		go s.library().Lock(ctx, arg)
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
		s.t.Fatalf("no command %q", verb)
	}
	return 0, stdout, ""
}

// nodes starts those of the script.
func (s *script) nodes(n string, kinds []string) {
	var opts []redlocktest.Option
	if slices.Contains(kinds, "processes") {
		redlocktest.RequireServer(s.t)
		opts = append(opts, redlocktest.Processes())
	}
	if slices.Contains(kinds, "password") {
		opts = append(opts, redlocktest.Args("--requirepass", "hunter2", "--masterauth", "hunter2"))
	}
	if slices.Contains(kinds, "faketime") {
		redlocktest.RequireFaketime(s.t)
		opts = append(opts, redlocktest.Faketime())
	}
	s.Fleet = redlocktest.New(s.t, int(n[0]-'0'), opts...)
	s.vars["nodes"], s.vars["maxttl"], s.vars["left"] = s.list(), slowTTL.String(), "`([12]\\d\\.\\d\\d|30\\.00)s`"
	for i, n := range s.Nodes() {
		s.vars[fmt.Sprint("node", i+1)] = n.Addr()
		_, s.vars[fmt.Sprint("port", i+1)], _ = strings.Cut(n.Addr(), ":")
	}
	if !slices.Contains(kinds, "new") {
		s.vote(slowTTL)
	}
}

// took notes what a script may want to know of a lock.
func (s *script) took(k *redlock.Lock) {
	random, _, _ := strings.Cut(k.Value(), ":")
	s.values = append(s.values, random[:12], random[len(random)-12:])
	s.vars["value"], s.vars["end"] = k.Value(), random[len(random)-8:]
	s.vars["token"], s.vars["counter"] = fmt.Sprint(k.Token()), node.Counter(k.Name())
}

// touch does something to a node.
func (s *script) touch(n *redlocktest.Node, what string, args []string) error {
	d, _ := time.ParseDuration(strings.Join(args, ""))
	switch what {
	case "killed":
		n.Kill()
	case "paused":
		n.Pause()
	case "delayed":
		n.Delay(d)
	case "emptied":
		return n.RestartEmpty()
	case "ahead":
		return n.SetClock(d)
	default:
		command := []any{what}
		for _, arg := range args {
			command = append(command, arg)
		}
		return n.Client().Do(s.t.Context(), command...).Err()
	}
	return nil
}
