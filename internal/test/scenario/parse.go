package scenario

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// lineKind distinguishes actions, expectations and settings. Its value is the keyword that starts the line.
type lineKind string

const (
	actionLine  lineKind = ">"
	wantLine    lineKind = "want"
	settingLine lineKind = "on"
)

// resultIndent precedes a recorded result, and labelIndent the label of the variants that recorded the result.
const (
	resultIndent = "    "
	labelIndent  = "  "
)

// file is a parsed scenario file.
type file struct {
	path string
	// source has every line except the recorded results, so that an update can preserve those lines.
	source []sourceLine
	// preamble has the lines above the first title.
	preamble  *scenario
	scenarios []*scenario
}

// sourceLine is a line of a file that is not a recorded result.
type sourceLine struct {
	text string
	// action is the parsed line if the line is an action of a scenario, and nil otherwise.
	action   *line
	scenario *scenario
}

// scenario is a title and the lines below the title.
type scenario struct {
	title    string
	position string
	lines    []*line
	axes     []*axis
}

// line is an action, a want line or a setting, before the values of a variant are filled in.
type line struct {
	kind     lineKind
	position string
	text     string
	// results has the recorded results by the label of their variant. The empty label stands for all variants.
	results map[string][]string
}

// parser reads a file line by line.
type parser struct {
	file     *file
	scenario *scenario
	// action is the action that a result on the next line belongs to, or nil if no result may follow.
	action *line
	// labels names the variants that a result on the next line belongs to.
	labels []string
	// axis is the "each" line that the next line may continue, or nil.
	axis *axis
}

// parse parses the text of a scenario file. The path is used in errors.
func parse(path, text string) (*file, error) {
	preamble := &scenario{}
	p := &parser{file: &file{path: path, preamble: preamble}, scenario: preamble}
	number := 0
	for text := range strings.Lines(text) {
		number++
		position := fmt.Sprintf("%s:%d", path, number)
		if err := p.parseLine(position, strings.TrimRight(text, " \r\n")); err != nil {
			return nil, fmt.Errorf("%s: %w", position, err)
		}
	}
	if len(p.file.scenarios) == 0 {
		return nil, fmt.Errorf("%s:1: the file has no scenario", path)
	}
	for _, s := range p.file.scenarios {
		if err := s.validate(); err != nil {
			return nil, err
		}
	}
	return p.file, nil
}

// parseLine adds one line to the file.
func (p *parser) parseLine(position, text string) error {
	if strings.HasPrefix(text, " ") {
		return p.parseResult(text)
	}
	openAxis := p.axis
	p.axis = nil
	p.action = nil
	var err error
	keyword, rest, _ := strings.Cut(text, " ")
	rest = strings.TrimSpace(rest)
	switch {
	case text == "" || text[0] == '#':
	case keyword == "==" && rest != "":
		p.scenario = &scenario{title: rest, position: position}
		p.file.scenarios = append(p.file.scenarios, p.scenario)
	case keyword == "each" && p.scenario != p.file.preamble:
		p.axis, err = parseAxis(position, rest)
		p.scenario.axes = append(p.scenario.axes, p.axis)
	case keyword == "|" && openAxis != nil:
		p.axis = openAxis
		err = p.axis.addRows(rest)
	case slices.Contains([]lineKind{actionLine, wantLine, settingLine}, lineKind(keyword)):
		err = p.parseWords(lineKind(keyword), position, rest)
	default:
		err = fmt.Errorf("unexpected line %q: want a title, a comment, or a line with >, want, on or each", text)
	}
	p.file.source = append(p.file.source, sourceLine{text: text, action: p.action, scenario: p.scenario})
	return err
}

// parseWords adds an action, a want line or a setting to the current scenario.
func (p *parser) parseWords(kind lineKind, position, text string) error {
	words, err := splitWords(text)
	if err != nil {
		return err
	}
	if len(words) == 0 {
		return fmt.Errorf("nothing follows %q", kind)
	}
	l := &line{kind: kind, position: position, text: text[:words[len(words)-1].end]}
	p.scenario.lines = append(p.scenario.lines, l)
	if kind == actionLine && p.scenario != p.file.preamble {
		l.results = map[string][]string{}
		p.action = l
		p.labels = []string{""}
	}
	return nil
}

// parseResult adds a recorded result, or the label of the results that follow, to the current action.
func (p *parser) parseResult(text string) error {
	if p.action == nil {
		return errors.New("a recorded result must stand directly below an action of a scenario")
	}
	if result, ok := strings.CutPrefix(text, resultIndent); ok {
		for _, label := range p.labels {
			p.action.results[label] = append(p.action.results[label], result)
		}
		return nil
	}
	labels, opened := strings.CutPrefix(text, labelIndent+"[")
	labels, closed := strings.CutSuffix(labels, "]")
	if !opened || !closed {
		return errors.New("a recorded result must be indented by four spaces")
	}
	if len(p.action.results[""]) > 0 {
		return errors.New("results with a label follow results without one")
	}
	p.labels = strings.Split(labels, rowSeparator)
	return nil
}

// validate performs the checks that need the complete scenario.
func (s *scenario) validate() error {
	declared := map[string]bool{}
	for _, a := range s.axes {
		for _, name := range a.names {
			if declared[name] {
				return fmt.Errorf("%s: <%s> is declared twice", a.position, name)
			}
			declared[name] = true
			if !slices.ContainsFunc(s.lines, func(l *line) bool { return strings.Contains(l.text, "<"+name+">") }) {
				return fmt.Errorf("%s: <%s> is never used", a.position, name)
			}
		}
	}
	for _, v := range s.variants() {
		if !slices.ContainsFunc(s.lines, func(l *line) bool { return l.kind == wantLine && v.fill(l.text) != "" }) {
			return fmt.Errorf("%s: the scenario %q has no want line", s.position, s.title)
		}
	}
	return nil
}

// format returns the text of the file with the results that its actions have now.
func (f *file) format() string {
	var out strings.Builder
	for _, source := range f.source {
		out.WriteString(source.text + "\n")
		if source.action != nil {
			out.WriteString(source.action.formatResults(source.scenario.variants()))
		}
	}
	return out.String()
}

// formatResults returns the results of an action. Variants with equal results share one label, and no label is
// needed if all variants agree.
func (l *line) formatResults(variants []variant) string {
	var blocks []string
	labels := map[string][]string{}
	for _, v := range variants {
		block := indent(l.resultsOf(v))
		if labels[block] == nil {
			blocks = append(blocks, block)
		}
		labels[block] = append(labels[block], v.label)
	}
	if len(blocks) == 1 {
		return blocks[0]
	}
	var out strings.Builder
	for _, block := range blocks {
		if block != "" {
			fmt.Fprintf(&out, "%s[%s]\n%s", labelIndent, strings.Join(labels[block], rowSeparator), block)
		}
	}
	return out.String()
}

// resultsOf returns the results of the action in one variant.
func (l *line) resultsOf(v variant) []string {
	if results, ok := l.results[v.label]; ok {
		return results
	}
	return l.results[""]
}

// indent formats results as they appear in a file.
func indent(results []string) string {
	var out strings.Builder
	for _, result := range results {
		out.WriteString(resultIndent + result + "\n")
	}
	return out.String()
}
