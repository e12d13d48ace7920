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

// changed has the files that the control changes, as it would have them.
func (c Control) changed(module string) (map[string]string, error) {
	texts := map[string]string{}
	for _, e := range c.Edits {
		text, ok := texts[e.File]
		if !ok {
			b, err := os.ReadFile(filepath.Join(module, e.File))
			if err != nil {
				return nil, fmt.Errorf("control %q: %w", c.Name, err)
			}
			text = string(b)
		}
		if n := strings.Count(text, e.Old); n != 1 {
			return nil, fmt.Errorf(`control %q: %s has the following %d times instead of once:
%s
The control breaks this rule: %s.
Find the line that keeps it now, quote that in chaos/controls/table_*.go, and see that it is caught:
go test ./chaos/controls -run 'TestEveryControlIsCaught/%[1]s'`, c.Name, e.File, n, e.Old, c.Breaks)
		}
		texts[e.File] = strings.Replace(text, e.Old, e.New, 1)
	}
	return texts, nil
}

// overlay writes the files that controls change into dir, with all controls in
// them, each off until Env names it. It returns the file for go test
// -overlay. A control whose line is gone is left out: its result says so.
func overlay(module, dir string, controls []Control) (string, error) {
	versions := map[string][]version{} // by file
	for _, c := range controls {
		texts, _ := c.changed(module)
		for file, text := range texts {
			versions[file] = append(versions[file], version{c.Name, text})
		}
	}
	texts := map[string]string{}
	var scripts strings.Builder // what each control has in the place of a script
	for _, file := range slices.Sorted(maps.Keys(versions)) {
		if path.Ext(file) == ".lua" {
			for _, v := range versions[file] {
				fmt.Fprintf(&scripts, "\tif broken(%q) && file == %q {\n\t\treturn []byte(%q), nil\n\t}\n", v.control, "lua/"+path.Base(file), v.text)
			}
			continue
		}
		var err error
		if texts[file], err = beside(filepath.Join(module, file), versions[file]); err != nil {
			return "", err
		}
		texts[path.Dir(file)+"/0_controls.go"] = fmt.Sprintf(added, path.Base(path.Dir(file)), Env)
	}
	reads, err := os.ReadFile(filepath.Join(module, "internal", "wire", "scripts.go"))
	if err != nil {
		return "", err
	}
	const read = "sources.ReadFile("
	if strings.Count(string(reads), read) != 1 {
		return "", fmt.Errorf("internal/wire/scripts.go does not read its scripts with one %q", read)
	}
	texts["internal/wire/scripts.go"] = strings.Replace(string(reads), read, "controlled(", 1)
	texts["internal/wire/0_controls.go"] = fmt.Sprintf(added, "wire", Env) +
		"\nfunc controlled(file string) ([]byte, error) {\n" + scripts.String() + "\treturn sources.ReadFile(file)\n}\n"

	replace := map[string]string{}
	for file, text := range texts {
		at := filepath.Join(dir, strings.ReplaceAll(file, "/", "_"))
		if err := os.WriteFile(at, []byte(text), 0o600); err != nil {
			return "", err
		}
		replace[filepath.Join(module, file)] = at
	}
	list, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	at := filepath.Join(dir, "overlay.json")
	return at, os.WriteFile(at, list, 0o600)
}

// version is a file as a control would have it.
type version struct{ control, text string }

// beside puts all versions of a Go file beside its own text. A function that
// differs has all of its bodies, and asks which control is on:
//
//	func Majority(n int) int {if broken("half is enough") { return n / 2 } else { return n/2 + 1 }}
func beside(file string, versions []version) (string, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	own, err := split(file, string(text))
	if err != nil {
		return "", err
	}
	parts, others := slices.Clone(own), map[int]string{} // by part
	for _, v := range versions {
		its, err := split(file, v.text)
		if err != nil {
			return "", fmt.Errorf("control %q: %w", v.control, err)
		}
		for i, part := range its {
			switch {
			case len(its) == len(own) && part == own[i]:
			case i == 0 && parts[0] == own[0]: // one control may add imports
				parts[0] = part
			case len(its) != len(own) || i%2 == 0:
				return "", fmt.Errorf("control %q changes more of %s than the bodies of functions", v.control, file)
			default:
				others[i] += fmt.Sprintf("if broken(%q) /*line control %[1]q:1:1*/%s else ", v.control, part)
			}
		}
	}
	for i, bodies := range others {
		line := 1 + strings.Count(strings.Join(own[:i], ""), "\n")
		parts[i] = fmt.Sprintf("{%s/*line %s:%d:1*/%s}", bodies, file, line, own[i])
	}
	return strings.Join(parts, ""), nil
}

// split cuts Go source into parts. Those at odd places are the bodies of its functions.
func split(file, text string) (parts []string, err error) {
	tree, err := parser.ParseFile(token.NewFileSet(), file, text, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	var done token.Pos
	for _, d := range tree.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok {
			from, to := fn.Body.Pos()-tree.FileStart, fn.Body.End()-tree.FileStart
			parts, done = append(parts, text[done:from], text[from:to]), to
		}
	}
	return append(parts, text[done:]), nil
}

// added is a file for each package that is changed.
const added = `package %s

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
