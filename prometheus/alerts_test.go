package redlockprometheus_test

import (
	"os"
	"regexp"
	"testing"
)

// The promtool tests in testdata use synthetic series, so they cannot detect a renamed metric or label value.
func TestAlertsSelectExportedSeries(t *testing.T) {
	exported := mustReadFile(t, "testdata/observed.txt") // TestObserve compares this file with the collector's output.
	selectorPattern := regexp.MustCompile(`\b(redlock_\w+)(?:\{(.*?)\})?`)
	selectors := selectorPattern.FindAllStringSubmatch(mustReadFile(t, "alerts.yml"), -1)
	if len(selectors) == 0 {
		t.Fatal("the rules select no redlock metrics")
	}
	for _, selector := range selectors {
		metric, label := selector[1], selector[2]
		series := regexp.MustCompile(`(?m)^` + metric + `\b.*` + regexp.QuoteMeta(label))
		if !series.MatchString(exported) {
			t.Errorf("no exported series matches %s", selector[0])
		}
	}
}

func mustReadFile(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}
