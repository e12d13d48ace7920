package report

import (
	"encoding/xml"
	"fmt"
	"slices"
	"time"
)

// junitReport is the root element of junit.xml. A violation is a failure, and an undecided result is an error.
type junitReport struct {
	XMLName xml.Name `xml:"testsuites"`
	Name    string   `xml:"name,attr"`
	junitCounts
	Time   string        `xml:"time,attr"`
	Suites []*junitSuite `xml:"testsuite"`
}

type junitCounts struct {
	Tests    int `xml:"tests,attr"`
	Failures int `xml:"failures,attr"`
	Errors   int `xml:"errors,attr"`
}

type junitSuite struct {
	Name string `xml:"name,attr"`
	junitCounts
	// The xUnit plugin of Jenkins rejects a report that has this attribute on its root element.
	Skipped int         `xml:"skipped,attr"`
	Time    string      `xml:"time,attr"`
	Cases   []junitCase `xml:"testcase"`
	Output  string      `xml:"system-out,omitempty"`
}

type junitCase struct {
	Class   string        `xml:"classname,attr"`
	Name    string        `xml:"name,attr"`
	Failure *junitMessage `xml:"failure"`
	Error   *junitMessage `xml:"error"`
	Skipped *junitMessage `xml:"skipped"`
	Output  string        `xml:"system-out,omitempty"`
}

type junitMessage struct {
	Message string `xml:"message,attr"`
	Details string `xml:",chardata"`
}

// junit returns the content of junit.xml. The encoder replaces all characters that XML does not allow.
func (s summary) junit() ([]byte, error) {
	root := junitReport{Name: "redlock chaos", Time: junitTime(s.Took)}
	for _, r := range s.shownResults() {
		root.add(r.suite, s.junitCase(r))
	}
	for _, t := range s.Tiers {
		root.suite(t.Name).Time = junitTime(t.Took)
		// JUnit has no warnings, and many viewers show only the name of a passing test.
		if t.warningCount() > 0 {
			name := "passed with " + count(t.warningCount(), "warning")
			root.add(t.Name, junitCase{Name: name, Output: s.junitDetails(t.Name, t.shownWarnings())})
		}
		if t.InvalidPlans > 0 {
			message := &junitMessage{Message: count(t.InvalidPlans, "invalid plan"), Details: s.junitDetails(t.Name, nil)}
			root.add(t.Name, junitCase{Name: "invalid plans", Skipped: message})
		}
	}
	root.suite(runSuite).Output = s.Text() + joinLines([]string{"to repeat the run: " + s.Command})
	text, err := xml.MarshalIndent(root, "", "  ")
	return []byte(xml.Header + string(text) + "\n"), err
}

func (s summary) junitCase(r result) junitCase {
	problem := &junitMessage{
		Message: printable(r.reason),
		Details: joinLines([]string{r.reason}) + s.junitDetails(r.suite, r.findings),
	}
	if len(r.findings) > 0 {
		problem.Message = r.findings[0].Headline()
	}
	c := junitCase{Name: printable(r.name)}
	switch r.verdict {
	case Violated:
		c.Failure = problem
	case Undecided:
		c.Error = problem
	case NotClaimed:
		c.Skipped = &junitMessage{Message: printable(r.reason)}
	}
	return c
}

// junitDetails returns the notes on a tier, followed by the findings.
func (s summary) junitDetails(tier string, findings []shownFinding) string {
	var lines []string
	for _, n := range s.Notes {
		if n.Tier == tier {
			lines = append(lines, n.lines()...)
		}
	}
	for _, f := range findings {
		lines = append(lines, "")
		lines = append(lines, f.lines()...)
	}
	return joinLines(lines)
}

// suite returns the suite with the given name, and creates it if necessary.
func (r *junitReport) suite(name string) *junitSuite {
	name = "chaos." + printable(name)
	if i := slices.IndexFunc(r.Suites, func(s *junitSuite) bool { return s.Name == name }); i >= 0 {
		return r.Suites[i]
	}
	suite := &junitSuite{Name: name, Time: junitTime(0)}
	r.Suites = append(r.Suites, suite)
	return suite
}

func (r *junitReport) add(suiteName string, c junitCase) {
	suite := r.suite(suiteName)
	c.Class = suite.Name
	suite.Cases = append(suite.Cases, c)
	suite.count(c)
	r.count(c)
	if c.Skipped != nil {
		suite.Skipped++
	}
}

func (n *junitCounts) count(c junitCase) {
	n.Tests++
	switch {
	case c.Failure != nil:
		n.Failures++
	case c.Error != nil:
		n.Errors++
	}
}

func junitTime(d time.Duration) string { return fmt.Sprintf("%.3f", d.Seconds()) }
