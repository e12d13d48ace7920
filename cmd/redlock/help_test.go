package main

import (
	"cmp"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/alecthomas/kong"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/internal/test/require"
)

// forEachHelp runs a subtest on the --help output of every command.
func forEachHelp(t *testing.T, check func(t *testing.T, path []string, command *kong.Node, help string)) {
	t.Parallel()
	cli.WalkCommands(newParser(&commandLine{}, cli.Streams{}, nil).Model.Node, func(path []string, command *kong.Node) {
		t.Run(command.FullPath(), func(t *testing.T) {
			status, help, stderr := runInProcess(append(slices.Clip(path), "--help")...)
			if status != cli.ExitOK || stderr != "" {
				t.Fatalf("exit status %d: %s", status, stderr)
			}
			check(t, path, command, help)
		})
	})
}

// helpSection returns the text between a heading and the next blank line, with whitespace normalized.
func helpSection(help, heading string) string {
	_, rest, _ := strings.Cut(help, "\n"+heading+":\n")
	section, _, _ := strings.Cut(rest, "\n\n")
	return strings.Join(strings.Fields(section), " ")
}

func TestHelpLayout(t *testing.T) {
	forEachHelp(t, func(t *testing.T, _ []string, command *kong.Node, help string) {
		layout := `^[A-Z].+\.\n\nUsage:\n  ` + command.FullPath() + ` .+\n\nExamples:\n(  #.*\n)*  .*redlock (?s:.*)\n\nDescription:\n  \S`
		if !regexp.MustCompile(layout).MatchString(help) {
			t.Errorf("want a summary, usage, examples and a description:\n%s", help)
		}
		for line := range strings.SplitSeq(help, "\n") {
			if utf8.RuneCountInString(line) > helpWidth {
				t.Errorf("line is too long: %s", line)
			}
		}
		for _, child := range command.Children {
			if !strings.Contains(helpSection(help, "Commands"), child.Name+" "+child.Help) {
				t.Errorf("command %s is missing", child.Name)
			}
		}
		for _, argument := range command.Positional {
			if !strings.Contains(helpSection(help, "Arguments"), argument.Help) {
				t.Errorf("argument %s is missing", argument.Name)
			}
		}
	})
}

func TestHelpGroupsEveryFlag(t *testing.T) {
	forEachHelp(t, func(t *testing.T, _ []string, command *kong.Node, help string) {
		for _, flag := range slices.Concat(cmp.Or(command.DefaultCmd, command).AllFlags(false)...) {
			group := flag.Tag.Group
			if flag.Name == "help" || flag.Name == "version" {
				group = "Global"
			}
			entry := flag.String() + " " + kong.DefaultHelpValueFormatter(flag.Value)
			switch {
			case flag.Hidden && strings.Contains(help, "\n  "+flag.String()+"  "):
				t.Errorf("hidden flag --%s is listed", flag.Name)
			case !flag.Hidden && (flag.Help == "" || !strings.Contains(helpSection(help, group+" flags"), entry)):
				t.Errorf("--%s is not described in its group %q", flag.Name, group)
			}
		}
	})
}

func TestHelpCommandMatchesHelpFlag(t *testing.T) {
	forEachHelp(t, func(t *testing.T, path []string, _ *kong.Node, help string) {
		if status, stdout, stderr := runInProcess(append([]string{"help"}, path...)...); status != cli.ExitOK || stdout != help {
			t.Errorf("exit status %d:\n%s%s", status, stdout, stderr)
		}
	})
}

func TestHelpExamplesParse(t *testing.T) {
	example := regexp.MustCompile(`(?m)^  redlock ([^|>#\n]+)`)
	forEachHelp(t, func(t *testing.T, _ []string, _ *kong.Node, help string) {
		_, examples, _ := strings.Cut(strings.ReplaceAll(help, "\\\n", ""), "\nExamples:\n")
		examples, _, _ = strings.Cut(examples, descriptionHeading)
		for _, match := range example.FindAllStringSubmatch(examples, -1) {
			args, err := clitest.SplitWords(match[1])
			require.NoError(t, err)
			if _, err := newParser(&commandLine{}, cli.Streams{}, nil).Parse(args); err != nil {
				t.Errorf("%s: %v", match[0], err)
			}
		}
	})
}

func TestCompletionInBash(t *testing.T) {
	t.Parallel()
	if err := exec.Command("bash", "-c", "type compgen").Run(); err != nil {
		t.Skip("bash with completion support is required:", err)
	}
	_, script, _ := runInProcess("completion", "bash")
	for typed, want := range map[string]string{
		"he":                         "help",
		"help in":                    "inspect init",
		"help chaos re":              "replay recheck",
		"help exec --":               "",
		"chaos --tier ''":            "core sim stack processes cluster sentinel docker",
		"chaos run --tier = core,s":  "core,sim core,stack core,sentinel",
		"chaos --tier sim --str":     "--strict",
		"chaos --faults kill-e":      "kill-empty",
		"chaos --work m":             "minhold maintenance",
		"chaos --report replay --ti": "--tier",
		"exec --signal-scope ''":     "job command",
		"exec --ttl ''":              "",
		"exec -E ''":                 "",
		"exec --try --verbo":         "--verbose",
	} {
		bash := exec.Command("bash")
		bash.Stdin = strings.NewReader(script + "set -- " + typed + `; COMP_WORDS=(redlock "$@") COMP_CWORD=$#; _redlock; echo "${COMPREPLY[*]}"`)
		if got, err := bash.Output(); err != nil || string(got) != want+"\n" {
			t.Errorf("%q completes to %q, want %q (error: %v)", typed, got, want, err)
		}
	}
}
