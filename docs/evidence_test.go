package docs_test

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const evidencePage = "docs/internals/evidence.md"

var (
	testName     = regexp.MustCompile(`\bTest[A-Z]\w*`)
	testLink     = regexp.MustCompile(`\[(Test\w+)\]\(([^()\s]+)\)`)
	scenarioLink = regexp.MustCompile(`\["([^"]+)"\]\(([^()\s]+)\)`)
	modelCase    = regexp.MustCompile("`(holds [^`]+)`")
)

// Each test and scenario that the page cites exists in the linked file.
func TestEvidenceCitesExistingTests(t *testing.T) {
	text := mustReadFile(t, evidencePage)
	assertDeclared := func(file, declaration string) {
		if !strings.Contains(mustReadFile(t, filepath.Join(filepath.Dir(evidencePage), file)), "\n"+declaration) {
			t.Errorf("%s links to %s, which has no %q", evidencePage, file, declaration)
		}
	}
	for _, match := range testLink.FindAllStringSubmatch(text, -1) {
		assertDeclared(match[2], "func "+match[1]+"(")
	}
	for _, match := range scenarioLink.FindAllStringSubmatch(text, -1) {
		assertDeclared(match[2], "== "+match[1]+"\n")
	}
	for _, name := range testName.FindAllString(testLink.ReplaceAllString(text, ""), -1) {
		t.Errorf("%s names %s without a link to its file", evidencePage, name)
	}
}

// Each model case that the page cites is one that the specification's script checks.
func TestEvidenceCitesExistingModelCases(t *testing.T) {
	cases := strings.Split(mustReadFile(t, "docs/internals/spec/cases.txt"), "\n")
	cited := modelCase.FindAllStringSubmatch(mustReadFile(t, evidencePage), -1)
	if len(cited) == 0 {
		t.Errorf("%s cites no model case", evidencePage)
	}
	for _, match := range cited {
		if !slices.Contains(cases, match[1]) {
			t.Errorf("%s cites the unknown model case %q", evidencePage, match[1])
		}
	}
}

// Each row of the server guide's deployment table has a section of the same name that cites a test.
func TestEvidenceCoversEveryDeployment(t *testing.T) {
	deployments := columnCells("Deployment", mustParsePages(t)["docs/servers.md"])
	if len(deployments) == 0 {
		t.Fatal("docs/servers.md has no table with a Deployment column")
	}
	text := mustReadFile(t, evidencePage)
	for _, cell := range deployments {
		name := strings.ReplaceAll(link.ReplaceAllString(cell, ""), "[", "")
		_, section, _ := strings.Cut(text, "\n### "+name+"\n")
		section, _, _ = strings.Cut(section, "\n#")
		if !testLink.MatchString(section) {
			t.Errorf("%s needs a section %q that cites a test", evidencePage, name)
		}
	}
}
