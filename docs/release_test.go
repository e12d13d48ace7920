package docs_test

import (
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/quorumlock/redlock/internal/test/require"
)

// Dependabot and the vulnerability scan in CI each list exactly the Go modules of this repository.
func TestEveryModuleIsUpdatedAndScanned(t *testing.T) {
	var modules []string // directories, such as "." or "otel"
	err := filepath.WalkDir(".", func(file string, d fs.DirEntry, err error) error {
		if err == nil && d.Name() == "go.mod" {
			modules = append(modules, filepath.ToSlash(filepath.Dir(file)))
		}
		return err
	})
	if err != nil || len(modules) < 4 {
		t.Fatalf("modules: %v, %v", modules, err)
	}

	var updates struct {
		Version int
		Updates []struct {
			Ecosystem   string   `yaml:"package-ecosystem"`
			Directory   string   `yaml:"directory"`
			Directories []string `yaml:"directories"`
			Schedule    struct{ Interval string }
			Groups      map[string]struct{ Patterns []string }
			Allow       []map[string]string
			Ignore      []struct {
				Name string `yaml:"dependency-name"`
			}
		}
	}
	require.NoError(t, decodeStrictYAML(mustReadFile(t, ".github/dependabot.yml"), &updates))
	var updated []string
	for _, u := range updates.Updates {
		for _, dir := range append(u.Directories, u.Directory) {
			if u.Ecosystem == "gomod" && dir != "" {
				updated = append(updated, path.Join(".", strings.TrimPrefix(dir, "/")))
			}
		}
	}
	var ci struct {
		Jobs struct {
			Vulnerabilities struct {
				Strategy struct {
					Matrix struct{ Module []string }
				}
			}
		}
	}
	require.NoError(t, yaml.Unmarshal([]byte(mustReadFile(t, ".github/workflows/ci.yml")), &ci))
	for what, got := range map[string][]string{"dependabot.yml": updated, "ci.yml, vulnerabilities": ci.Jobs.Vulnerabilities.Strategy.Matrix.Module} {
		slices.Sort(got)
		slices.Sort(modules)
		if !slices.Equal(got, modules) {
			t.Errorf("%s has %v, the modules are %v", what, got, modules)
		}
	}
}

// A "go get -u" or a new dependency can raise go-redis unnoticed, and with it the go-redis of every importer.
func TestImportedModulesRequireTheOldestGoRedis(t *testing.T) {
	oldest := regexp.MustCompile(`go-redis (v9\.\d+\.\d+) or later`).FindStringSubmatch(mustReadFile(t, "docs/reference.md"))
	if oldest == nil {
		t.Fatal("docs/reference.md does not name the oldest go-redis")
	}
	for _, module := range []string{".", "otel", "prometheus", "gocron", "rueidis", "valkey"} {
		if !strings.Contains(mustReadFile(t, path.Join(module, "go.mod")), "github.com/redis/go-redis/v9 "+oldest[1]) {
			t.Errorf("%s/go.mod does not require go-redis %s, as docs/reference.md promises", module, oldest[1])
		}
	}
}

// Each example GitHub workflow has only known fields, the permission "contents: read", and a timeout for each job.
// It uses the same versions of actions as this repository's CI.
func TestExampleWorkflows(t *testing.T) {
	ciWorkflow := mustReadFile(t, ".github/workflows/ci.yml")
	for _, file := range mustGlob(t, "docs/*.yml") {
		var w struct {
			Name        string
			On          map[string]any
			Permissions map[string]string
			Jobs        map[string]struct {
				RunsOn  string `yaml:"runs-on"`
				Timeout int    `yaml:"timeout-minutes"`
				Env     map[string]string
				Steps   []struct {
					If, Uses, Run string
					With, Env     map[string]string
				}
			}
		}
		if err := decodeStrictYAML(mustReadFile(t, file), &w); err != nil || len(w.On) == 0 || w.Permissions["contents"] != "read" || len(w.Jobs) == 0 {
			t.Errorf("%s is not a valid read-only workflow: %v", file, err)
		}
		for name, job := range w.Jobs {
			if job.Timeout == 0 || len(job.Steps) == 0 {
				t.Errorf("%s: job %s has no steps or no timeout", file, name)
			}
			for _, s := range job.Steps {
				if s.Run == "" && !strings.Contains(ciWorkflow, "uses: "+s.Uses+"\n") {
					t.Errorf("%s: ci.yml does not use the action %q", file, s.Uses)
				}
			}
		}
	}
}

// decodeStrictYAML decodes text into v and rejects unknown fields.
func decodeStrictYAML(text string, v any) error {
	decoder := yaml.NewDecoder(strings.NewReader(text))
	decoder.KnownFields(true)
	return decoder.Decode(v)
}
