package docs_test

import (
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/quorumlock/redlock/internal/test/require"
)

// Each module of the repository gets its updates, and is looked through for
// known vulnerabilities.
func TestModulesAreLookedAfter(t *testing.T) {
	var modules []string // as "." or "otel"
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
			Ignore      []struct {
				Name string `yaml:"dependency-name"`
			}
		}
	}
	require.NoError(t, strictly(read(t, ".github/dependabot.yml"), &updates))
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
	require.NoError(t, yaml.Unmarshal([]byte(read(t, ".github/workflows/ci.yml")), &ci))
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
	oldest := regexp.MustCompile(`go-redis (v9\.\d+\.\d+) or later`).FindStringSubmatch(read(t, "docs/reference.md"))
	if oldest == nil {
		t.Fatal("docs/reference.md does not name the oldest go-redis")
	}
	for _, module := range []string{".", "otel", "prometheus", "gocron", "rueidis", "valkey"} {
		if !strings.Contains(read(t, path.Join(module, "go.mod")), "github.com/redis/go-redis/v9 "+oldest[1]) {
			t.Errorf("%s/go.mod does not require go-redis %s, as docs/reference.md promises", module, oldest[1])
		}
	}
}

// A workflow that users are to copy is one, and has the actions in the versions of ours.
func TestWorkflowsToCopy(t *testing.T) {
	ours := read(t, ".github/workflows/ci.yml")
	for _, file := range glob(t, "docs/*.yml") {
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
		if err := strictly(read(t, file), &w); err != nil || len(w.On) == 0 || w.Permissions["contents"] != "read" || len(w.Jobs) == 0 {
			t.Errorf("%s is no workflow that only reads: %v", file, err)
		}
		for name, job := range w.Jobs {
			if job.Timeout == 0 || len(job.Steps) == 0 {
				t.Errorf("%s: job %s has no steps, or no end", file, name)
			}
			for _, s := range job.Steps {
				if s.Run == "" && !strings.Contains(ours, "uses: "+s.Uses+"\n") {
					t.Errorf("%s: %q is not what ours use", file, s.Uses)
				}
			}
		}
	}
}

// strictly decodes a text with the fields that v has, and no others.
func strictly(text string, v any) error {
	decoder := yaml.NewDecoder(strings.NewReader(text))
	decoder.KnownFields(true)
	return decoder.Decode(v)
}
