package controls

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// editedFiles maps the path of each file that the control changes to its text after the edits.
func (c Control) editedFiles(module string) (map[string]string, error) {
	texts := map[string]string{}
	for _, e := range c.Edits {
		text, ok := texts[e.File]
		if !ok {
			source, err := os.ReadFile(filepath.Join(module, e.File))
			if err != nil {
				return nil, fmt.Errorf("control %q: %w", c.Name, err)
			}
			text = string(source)
		}
		if n := strings.Count(text, e.Old); n != 1 {
			return nil, fmt.Errorf(`control %q: %s contains the following text %d times instead of once:
%s
The control breaks this rule: %s.
Find the line that now enforces the rule, quote it in chaos/controls/table_*.go, and verify that the control is caught:
go test ./chaos/controls -run 'TestEveryControlIsCaught/%[1]s'`, c.Name, e.File, n, e.Old, c.Breaks)
		}
		texts[e.File] = strings.Replace(text, e.Old, e.New, 1)
	}
	return texts, nil
}

// overlay writes into dir a copy of each file that a control changes. The copies contain all controls, each
// inactive until Env names it. overlay returns the file to pass to "go test -overlay". A control whose quoted
// text is missing from the source is skipped here, and probe.testControl reports the error.
func overlay(module, dir string, controls []Control) (string, error) {
	versionsByFile := map[string][]version{}
	for _, c := range controls {
		texts, _ := c.editedFiles(module)
		for file, text := range texts {
			versionsByFile[file] = append(versionsByFile[file], version{control: c.Name, text: text})
		}
	}
	texts := map[string]string{}
	// substitutions collects Go statements that return the edited text of a Lua script if its control is active.
	var substitutions strings.Builder
	for _, file := range slices.Sorted(maps.Keys(versionsByFile)) {
		if path.Ext(file) == ".lua" {
			embeddedPath := strings.TrimPrefix(file, path.Dir(scriptLoader)+"/")
			for _, v := range versionsByFile[file] {
				fmt.Fprintf(&substitutions, "\tif broken(%q) && file == %q {\n\t\treturn []byte(%q), nil\n\t}\n",
					v.control, embeddedPath, v.text)
			}
			continue
		}
		merged, err := mergeVersions(filepath.Join(module, file), versionsByFile[file])
		if err != nil {
			return "", err
		}
		texts[file] = merged
		texts[path.Dir(file)+"/0_controls.go"] = fmt.Sprintf(helperFile, path.Base(path.Dir(file)), Env)
	}
	if err := interceptScripts(module, substitutions.String(), texts); err != nil {
		return "", err
	}
	return writeOverlay(module, dir, texts)
}

// scriptLoader is the Go file that reads the embedded Lua scripts. An overlay cannot hold several versions
// of an embedded file, so the edited scripts are substituted where they are read.
const scriptLoader = "internal/redis/wire/luafiles.go"

// interceptScripts adds to texts a version of scriptLoader that runs the Go statements in substitutions
// before it reads a script.
func interceptScripts(module, substitutions string, texts map[string]string) error {
	loader, err := os.ReadFile(filepath.Join(module, scriptLoader))
	if err != nil {
		return err
	}
	const readCall = "sources.ReadFile("
	if strings.Count(string(loader), readCall) != 1 {
		return fmt.Errorf("cannot patch the Lua scripts: %s must contain exactly one %q", scriptLoader, readCall)
	}
	texts[scriptLoader] = strings.Replace(string(loader), readCall, "controlled(", 1)
	dir := path.Dir(scriptLoader)
	texts[dir+"/0_controls.go"] = fmt.Sprintf(helperFile, path.Base(dir), Env) +
		"\nfunc controlled(file string) ([]byte, error) {\n" + substitutions + "\treturn sources.ReadFile(file)\n}\n"
	return nil
}

// writeOverlay writes texts, which are keyed by their path in the module, into dir. It returns the path of
// the JSON file that maps each original file to its replacement.
func writeOverlay(module, dir string, texts map[string]string) (string, error) {
	replacements := map[string]string{}
	for file, text := range texts {
		replacement := filepath.Join(dir, strings.ReplaceAll(file, "/", "_"))
		if err := os.WriteFile(replacement, []byte(text), 0o600); err != nil {
			return "", err
		}
		replacements[filepath.Join(module, file)] = replacement
	}
	list, err := json.Marshal(map[string]any{"Replace": replacements})
	if err != nil {
		return "", err
	}
	overlayFile := filepath.Join(dir, "overlay.json")
	return overlayFile, os.WriteFile(overlayFile, list, 0o600)
}

// version is the text of a file with the edits of one control applied.
type version struct{ control, text string }

// mergeVersions combines a Go file with its edited versions. A function that differs between versions gets all
// of its bodies, and chooses one at run time:
//
//	func Majority(n int) int {if broken("half is enough") { return n / 2 } else { return n/2 + 1 }}
func mergeVersions(file string, versions []version) (string, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	original, err := splitAtBodies(file, string(text))
	if err != nil {
		return "", err
	}
	parts := slices.Clone(original)
	// editedBodies has the if-else chain of the edited bodies of each function, by index in parts.
	editedBodies := map[int]string{}
	for _, v := range versions {
		edited, err := splitAtBodies(file, v.text)
		if err != nil {
			return "", fmt.Errorf("control %q: %w", v.control, err)
		}
		for i, part := range edited {
			switch {
			case len(edited) == len(original) && part == original[i]:
				// The control leaves this part unchanged.
			case i == 0 && parts[0] == original[0]:
				// The first part has the imports, which only one control may change.
				parts[0] = part
			case len(edited) != len(original) || i%2 == 0:
				return "", fmt.Errorf("control %q modifies %s outside a function body", v.control, file)
			default:
				editedBodies[i] += fmt.Sprintf("if broken(%q) /*line control %[1]q:1:1*/%s else ", v.control, part)
			}
		}
	}
	for i, bodies := range editedBodies {
		line := 1 + strings.Count(strings.Join(original[:i], ""), "\n")
		parts[i] = fmt.Sprintf("{%s/*line %s:%d:1*/%s}", bodies, file, line, original[i])
	}
	return strings.Join(parts, ""), nil
}

// splitAtBodies cuts Go source into parts. The parts at odd indexes are the bodies of the functions.
func splitAtBodies(file, text string) (parts []string, err error) {
	tree, err := parser.ParseFile(token.NewFileSet(), file, text, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	var previousEnd token.Pos
	for _, d := range tree.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok {
			from := fn.Body.Pos() - tree.FileStart
			to := fn.Body.End() - tree.FileStart
			parts = append(parts, text[previousEnd:from], text[from:to])
			previousEnd = to
		}
	}
	return append(parts, text[previousEnd:]), nil
}

// helperFile is the source of a file that is added to each changed package, for the edited code to call. The
// placeholders are the package name and Env.
const helperFile = `package %s

import (
	"os"
	"time"
)

var control = os.Getenv(%q)

func broken(name string) bool { return name == control }

func wallStep() time.Duration {
	step, _ := time.ParseDuration(os.Getenv("REDLOCK_CONTROL_WALL_STEP"))
	return step
}
`
