package clitest

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// Session is a sequence of commands that run one after the other on the same nodes.
type Session struct {
	// Title is the text of the session's "## " line. It is empty for a session at the top of a file.
	Title string
	Steps []Step
}

// Step is one command of a session, with the output that it must give.
type Step struct {
	Command string
	// Want is a pattern for [Matches].
	Want string
}

var (
	// commentLinePattern matches a whole line that is a comment.
	commentLinePattern = regexp.MustCompile(`(?m)^#.*\n`)
	// choicePattern matches a choice such as {this|that}.
	choicePattern = regexp.MustCompile(`\{[^{}]*\|[^{}]*\}`)
	// commandWordPattern matches one word of a command: a text in single or double quotes, or a run of other
	// characters.
	commandWordPattern = regexp.MustCompile(`'[^']*'|"(\\.|[^"])*"|\S+`)
	// wildcardPattern matches the parts of an expected output that are not literal text.
	wildcardPattern = regexp.MustCompile("(?m)^\\.\\.\\.\n|\\*|`[^`]*`")
)

// ParseScript returns the sessions of a script file, with all {this|that} choices expanded. It returns an
// error for text that would otherwise be ignored: output without a command, or a title without commands.
func ParseScript(file string) ([]Session, error) {
	var sessions []Session
	joined := strings.ReplaceAll(file, "\n> ", " ")
	for section := range strings.SplitSeq("\n"+joined, "\n##") {
		title, body, _ := strings.Cut(section+"\n", "\n")
		title = strings.TrimSpace(title)
		body = strings.TrimLeft(commentLinePattern.ReplaceAllString(body, ""), "\n")
		switch {
		case body == "" && title == "":
			continue
		case body == "":
			return nil, fmt.Errorf("the session %q has no commands", title)
		case !strings.HasPrefix(body, "$ "):
			line, _, _ := strings.Cut(body, "\n")
			return nil, fmt.Errorf("the line %q is neither a command nor the output of one", line)
		}
		for _, variant := range expandChoicesOfFirstParagraph(body) {
			sessions = append(sessions, Session{Title: title, Steps: parseSteps(variant)})
		}
	}
	if len(sessions) == 0 {
		return nil, errors.New("the script has no commands")
	}
	return sessions, nil
}

// expandChoicesOfFirstParagraph returns one copy of a session's text for each choice in the first of its paragraphs.
// A session with only one paragraph is returned unchanged, so that its choices repeat single commands.
func expandChoicesOfFirstParagraph(body string) []string {
	first, rest, hasMore := strings.Cut(body, "\n\n$ ")
	if !hasMore {
		return []string{body}
	}
	var copies []string
	for _, variant := range expandChoices(first) {
		copies = append(copies, variant+"\n\n$ "+rest)
	}
	return copies
}

// parseSteps splits the text of a session into steps. A command with choices gives one step for each choice.
func parseSteps(body string) []Step {
	var steps []Step
	for text := range strings.SplitSeq(strings.TrimPrefix(body, "$ "), "\n$ ") {
		command, want, _ := strings.Cut(text, "\n")
		for _, variant := range expandChoices(command) {
			steps = append(steps, Step{Command: variant, Want: want})
		}
	}
	return steps
}

// expandChoices returns every text that results from picking one alternative of each {this|that}.
func expandChoices(text string) []string {
	at := choicePattern.FindStringIndex(text)
	if at == nil {
		return []string{text}
	}
	var all []string
	for choice := range strings.SplitSeq(text[at[0]+1:at[1]-1], "|") {
		all = append(all, expandChoices(text[:at[0]]+choice+text[at[1]:])...)
	}
	return all
}

// SplitWords splits a command into words. Single quotes keep their content as it is, and double quotes
// follow the rules of a Go string literal. It returns an error for an empty command or bad quotes.
func SplitWords(command string) ([]string, error) {
	words := commandWordPattern.FindAllString(command, -1)
	if len(words) == 0 {
		return nil, errors.New("the command is empty")
	}
	for i, word := range words {
		var err error
		switch {
		case word[0] == '"':
			words[i], err = strconv.Unquote(word)
		case word[0] == '\'' && strings.Count(word, "'") != 2:
			err = strconv.ErrSyntax
		default:
			words[i] = strings.Trim(word, "'")
		}
		if err != nil {
			return nil, fmt.Errorf("bad quotes in %s: %w", word, err)
		}
	}
	return words, nil
}

// Matches reports whether an output fits the pattern of a step. In the pattern, * stands for any text within
// a line, a line with only ... for any number of lines, and text in backticks for a regular expression.
func Matches(want, got string) bool {
	want = strings.TrimRight(want, "\n") + "\n"
	got = strings.TrimRight(got, "\n") + "\n"
	wildcards := wildcardPattern.FindAllString(want, -1)
	pattern := "^"
	for i, literal := range wildcardPattern.Split(want, -1) {
		pattern += regexp.QuoteMeta(literal)
		switch {
		case i == len(wildcards):
		case wildcards[i] == "...\n":
			pattern += `(.*\n)*`
		case wildcards[i] == "*":
			pattern += `.*`
		default:
			pattern += "(" + strings.Trim(wildcards[i], "`") + ")"
		}
	}
	return regexp.MustCompile(pattern + "$").MatchString(got)
}
