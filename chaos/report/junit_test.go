package report

import (
	"encoding/xml"
	"slices"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

// An elementRule lists the attributes and child elements that an element may have.
type elementRule struct{ required, optional, children []string }

// jenkinsRules is a subset of what junit-10.xsd allows. The xUnit plugin of Jenkins rejects a report that violates
// that schema, so consult it before you add a name here.
var jenkinsRules = map[string]elementRule{
	"testsuites": {
		optional: []string{"name", "time", "tests", "failures", "errors"},
		children: []string{"testsuite"},
	},
	"testsuite": {
		required: []string{"name", "tests", "failures", "errors"},
		optional: []string{"time", "skipped"},
		children: []string{"testcase", "system-out"},
	},
	"testcase": {
		required: []string{"name"},
		optional: []string{"classname"},
		children: []string{"failure", "error", "skipped", "system-out"},
	},
	"failure":    {optional: []string{"message"}},
	"error":      {optional: []string{"message"}},
	"skipped":    {optional: []string{"message"}},
	"system-out": {},
}

type xmlElement struct {
	XMLName    xml.Name
	Attributes []xml.Attr   `xml:",any,attr"`
	Children   []xmlElement `xml:",any"`
}

// checkJenkinsRules checks an element and its descendants, and adds their names to seen.
func checkJenkinsRules(t *testing.T, e xmlElement, seen map[string]bool) {
	name := e.XMLName.Local
	seen[name] = true
	rule := jenkinsRules[name]
	for _, required := range rule.required {
		if !slices.ContainsFunc(e.Attributes, func(a xml.Attr) bool { return a.Name.Local == required }) {
			t.Errorf("<%s> lacks the attribute %q", name, required)
		}
	}
	allowed := slices.Concat(rule.required, rule.optional)
	for _, a := range e.Attributes {
		if !slices.Contains(allowed, a.Name.Local) {
			t.Errorf("<%s> must not have the attribute %q", name, a.Name.Local)
		}
	}
	for _, child := range e.Children {
		if !slices.Contains(rule.children, child.XMLName.Local) {
			t.Errorf("<%s> must not contain <%s>", name, child.XMLName.Local)
		}
		checkJenkinsRules(t, child, seen)
	}
}

func TestJUnitFollowsTheSchemaOfJenkins(t *testing.T) {
	r := mixedReport()
	r.Tiers = append(r.Tiers, uncoveredTier("nodes")) // An undecided tier adds an error element.
	var root xmlElement
	require.NoError(t, xml.Unmarshal([]byte(mustRenderFile(t, r, JUnit)), &root))
	seen := make(map[string]bool)
	checkJenkinsRules(t, root, seen)
	for name := range jenkinsRules {
		if !seen[name] {
			t.Errorf("the report has no <%s> to check", name)
		}
	}
}
