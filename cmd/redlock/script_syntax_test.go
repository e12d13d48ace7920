package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
)

// These are parts of the patterns in argumentSyntax.
const (
	anyWord     = `\S+`
	processID   = `[+-]?\d+`
	durationArg = `-?(\d+(\.\d+)?(ms|s|m|h))+`
)

// argumentSyntax maps each command of the script language, except redlock, to a regular expression for its
// arguments. A mistyped argument must fail the script, or the session would test something other than it claims.
var argumentSyntax = map[string]string{
	"nodes":     `[1-9]( (embedded|processes|password|faketime|tapped|durable|service|dragonfly|new))*`,
	"node":      `[1-9]+ (killed|paused|freezing|restarted|emptied|(delayed|ahead) ` + durationArg + `|[A-Z]+( \S+)*)`,
	"cluster":   `[1-9]( replicated)?`,
	"move":      `\d+ [1-9]`,
	"follow":    ``,
	"twemproxy": ``,
	"compare":   ``,
	"slow":      ``,
	"set":       `[a-z]+\d?( \S+)+`,
	"let":       `[a-z]+\d?=\S*( [a-z]+\d?=\S*)*`,
	"hold":      `\S+ \S+`,
	"share":     `\S+( \S+)?`,
	"permit":    `\S+ [1-9] \S+`,
	"release":   anyWord,
	"force":     anyWord,
	"contend":   anyWord,
	"sentinel":  anyWord,
	"keys":      anyWord,
	"cat":       anyWord,
	"write":     `\S+ \S+`,

	"start":    `\S+( \S+)*`,
	"readline": `([a-z]+( [a-z]+)*)?`,
	"screen":   `(raw)?`,
	"end":      ``,
	"kill":     `(TERM|INT|HUP|QUIT|USR1|USR2|WINCH|KILL|STOP|TSTP|CONT)( ` + processID + `)+`,
	"ps":       processID,
	"sleep":    durationArg,
	"proxies":  `open|shut`,

	"terminal": `\S+( \S+)*`,
	"type":     `\S+( \S+)?`,
	"find":     `supervisor( ` + processID + `)?`,
	"jolt":     processID,
	"need":     `(root|terminal) \S+`,
}

var (
	// variableAssignment matches a word that sets an environment variable for redlock.
	variableAssignment = regexp.MustCompile(`^[A-Z_]+=`)
	whitespace         = regexp.MustCompile(`\s`)
)

// cutEnvironment separates the variable assignments at the start of a command from the words after them.
func cutEnvironment(words []string) (env, rest []string) {
	i := slices.IndexFunc(words, func(word string) bool { return !variableAssignment.MatchString(word) })
	if i < 0 {
		return words, nil
	}
	return words[:i:i], words[i:]
}

// checkSyntax returns an error if the words are not a valid command of the script language.
func checkSyntax(words []string) error {
	if _, rest := cutEnvironment(words); len(rest) > 0 && rest[0] == "redlock" {
		return nil // The program checks its own arguments.
	}
	pattern, known := argumentSyntax[words[0]]
	if !known {
		return fmt.Errorf("unknown command %q", words[0])
	}
	// The patterns separate words by spaces, so empty words and whitespace within a word become underscores.
	var args []string
	for _, word := range words[1:] {
		if word == "" {
			word = " "
		}
		args = append(args, whitespace.ReplaceAllString(word, "_"))
	}
	if !regexp.MustCompile(`^(` + pattern + `)$`).MatchString(strings.Join(args, " ")) {
		return fmt.Errorf("the arguments of %s must match %s", words[0], pattern)
	}
	return nil
}

// Each row has a valid command, followed by invalid variations of it.
func TestScriptsRejectBadCommands(t *testing.T) {
	for valid, mistakes := range map[string][]string{
		"nodes 3 processes new": {"nods 3", "nodes", "nodes 12", "nodes three", "nodes 3 proceses"},
		"node 12 delayed 60ms":  {"node 12 delayed 60", "node 12 delayed 1x", "node 12 delayed", "node 1 kiled", "node 1 killed 5s"},
		"sleep 20ms":            {"sleep 20", "sleep 20ms 30ms"},
		"kill TERM -17":         {"kill TREM 17", "kill TERM", "kill TERM $pdi"},
		"hold a ''":             {"hold a", "hold a web 3", "hold a 'web", `hold a "\q"`, ""},
		"let a=1 b=":            {"let a", "let A=1"},
		"proxies shut":          {"proxies opne"},
		"screen raw":            {"screen row"},
		"end":                   {"end 0"},
		"need root setpriv":     {"need rot setpriv"},
		"A=1 redlock list":      {"untill redlock list", "A=1", "A=1 end"},
		"start a | json x":      {"start a | json ", "end :: true"},
	} {
		if _, err := parseCommand(valid); err != nil {
			t.Errorf("%q: %v", valid, err)
		}
		for _, line := range mistakes {
			if _, err := parseCommand(line); err == nil {
				t.Errorf("%q is accepted", line)
			}
		}
	}
}

func TestScriptsRejectTextThatWouldBeIgnored(t *testing.T) {
	for _, file := range []string{
		"",
		"# Only a comment.\n",
		"$redlock version\n$ end\n",
		"## A title\nexit 1\n$ end\n",
		"## A title without commands\n\n## Another\n$ end\n",
	} {
		if _, err := clitest.ParseScript(file); err == nil {
			t.Errorf("%q is accepted", file)
		}
	}
	sessions, err := clitest.ParseScript("## A blank line may follow the title\n\n$ let a={1|2}\n\n$ end\n")
	if err != nil || len(sessions) != 2 || len(sessions[1].Steps) != 2 {
		t.Errorf("got %q, %v; want two sessions of two steps", sessions, err)
	}
}
