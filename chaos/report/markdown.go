package report

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/quorumlock/redlock/chaos/check"
)

const (
	// maxMarkdownBytes is well below GitHub's limit of 1 MiB for the summary of a step.
	maxMarkdownBytes = 512 << 10
	// maxCodeSpanRunes also keeps the delimiter of a code span below 80 backticks, the most that GitHub recognises.
	maxCodeSpanRunes = 2000
)

// markdown returns the content of summary.md. Text from the run appears only as code, because GitHub turns mentions,
// issue numbers and email addresses into links everywhere else, even if they are escaped.
func (s summary) markdown() []byte {
	icon := map[string]string{"ok": "✅", "warning": "⚠️", "violated": "❌", "undecided": "❓"}[s.Class()]
	blocks := []string{"## " + icon + " " + s.Headline, "redlock chaos: " + s.Line + "."}
	for _, n := range s.Notes {
		blocks = append(blocks, codeSpan(n.Tier)+": "+n.Text)
		blocks = append(blocks, listItems(n.Errors)...)
	}
	for _, f := range s.examples() {
		description := fmt.Sprintf("Tier %s, seed %d, finding 1 of %s: %s", codeSpan(f.Tier), f.Seed, number(f.Total), codeSpan(f.shortText()))
		blocks = append(blocks, "### "+f.Headline(), description)
		if f.Replay != "" {
			blocks = append(blocks, captionedCode("Replay this plan:", f.Replay))
		}
	}
	blocks = append(blocks, "### Results")
	blocks = append(blocks, listItems(s.ShownReasons())...)
	if len(s.Tiers) > 0 {
		blocks = append(blocks, s.propertyTable(), s.tierTable())
	}
	if len(s.Skipped) > 0 {
		blocks = append(blocks, s.skippedParagraph())
	}
	tested := "Tested version: " + codeSpan(s.Versions.Library)
	if s.Subjects() != "" {
		tested = "Lock under test: " + codeSpan(s.Subjects())
	}
	blocks = append(blocks,
		captionedCode("Repeat the whole run:", s.Command),
		tested+". See `report.html` for timelines and details.")
	return joinBlocks(blocks)
}

func (s summary) propertyTable() string {
	rows := []string{"| Property | Verdict |", "|---|---|"}
	for _, c := range s.Claims {
		rows = append(rows, fmt.Sprintf("| %s (%s) | %s |", check.Claim(c.Name).Property(), codeCell(c.Name), c.Verdict))
	}
	return strings.Join(rows, "\n")
}

func (s summary) tierTable() string {
	rows := []string{"| Tier | Verdict | Runs | Acquisitions | Faults | Warnings | Invalid plans | Duration |", "|---|---|--:|--:|--:|--:|--:|--:|"}
	for _, t := range s.Tiers {
		alone := summariseTier(t)
		cells := []string{
			codeCell(t.Name), string(alone.Verdict), number(t.Runs), number(t.Holds), number(alone.Totals.Faults),
			number(t.WarnedPlans), number(t.InvalidPlans), formatDuration(t.Took),
		}
		rows = append(rows, "| "+strings.Join(cells, " | ")+" |")
	}
	return strings.Join(rows, "\n")
}

func (s summary) skippedParagraph() string {
	var parts []string
	for _, skip := range s.Skipped {
		parts = append(parts, codeSpan(skip.What))
	}
	return "Not run: " + strings.Join(parts, ", ") + "."
}

// joinBlocks joins as many blocks as fit. It never cuts a block, since that could leave a code span open.
func joinBlocks(blocks []string) (text []byte) {
	for _, block := range blocks {
		if len(text)+len(block) > maxMarkdownBytes {
			return append(text, "This summary is truncated. See `report.html` for the rest.\n"...)
		}
		text = append(text, block+"\n\n"...)
	}
	return text
}

func listItems(texts []string) (items []string) {
	for _, text := range texts {
		items = append(items, "- "+codeSpan(text))
	}
	return items
}

// captionedCode returns a paragraph and an indented code block, which has no delimiter that the code could contain.
func captionedCode(caption, code string) string { return caption + "\n\n    " + printable(code) }

var backticks = regexp.MustCompile("`+")

// codeSpan returns text as inline code on one line. The delimiter is the shortest run of backticks that the text does
// not contain.
func codeSpan(text string) string {
	text = printable(text)
	if runes := []rune(text); len(runes) > maxCodeSpanRunes {
		text = string(runes[:maxCodeSpanRunes]) + "…"
	}
	runs := backticks.FindAllString(text, -1)
	delimiter := "`"
	for slices.Contains(runs, delimiter) {
		delimiter += "`"
	}
	if len(runs) > 0 || text == "" {
		text = " " + text + " " // The padding separates the delimiters from adjacent backticks, and is not rendered.
	}
	return delimiter + text + delimiter
}

// codeCell is like codeSpan for a table, in which a pipe would end the cell even inside code.
func codeCell(text string) string { return codeSpan(strings.ReplaceAll(text, "|", "¦")) }
