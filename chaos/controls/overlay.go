package controls

import (
	"encoding/json"
	"fmt"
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
Find the line that keeps it now, quote that in chaos/controls/table.go, and see that it is caught:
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
	folders := map[string]bool{}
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
		folders[path.Dir(file)] = true
	}
	for folder := range folders {
		texts[folder+"/0_controls.go"] = fmt.Sprintf(added, path.Base(folder), Env)
	}
	reads, err := os.ReadFile(filepath.Join(module, "node", "scripts.go"))
	if err != nil {
		return "", err
	}
	const read = "sources.ReadFile("
	if strings.Count(string(reads), read) != 1 {
		return "", fmt.Errorf("node/scripts.go does not read its scripts with one %q", read)
	}
	texts["node/scripts.go"] = strings.Replace(string(reads), read, "controlled(", 1)
	texts["node/0_controls.go"] = fmt.Sprintf(added, "node", Env) +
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

// added is a file for each package that is changed.
const added = `package %s

import "os"

var control = os.Getenv(%q)

func broken(name string) bool { return name == control }
`
