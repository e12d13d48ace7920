package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// goPackage is what "go list" reports about a package of this module.
type goPackage struct {
	// Dir is the directory of the package. goList makes it relative to the root of the module.
	Dir string
	// Name is the name in the package clause.
	Name string
	// GoFiles are the source files that are compiled on this platform.
	GoFiles []string
	// TestGoFiles are the test files inside the package.
	TestGoFiles []string
	// XTestGoFiles are the test files of the external test package.
	XTestGoFiles []string
	// Module describes the module of the package. It is zero for the standard library.
	Module struct {
		Main bool
		Dir  string
	}
}

func (p goPackage) hasTests() bool { return len(p.TestGoFiles)+len(p.XTestGoFiles) > 0 }

// listPackages returns the packages in these directories.
func listPackages(dirs []string) ([]goPackage, error) { return goList(dirs) }

// listWithImports returns the packages in these directories, and all packages of this module that
// they import directly or indirectly.
func listWithImports(dirs []string) ([]goPackage, error) { return goList(dirs, "-deps") }

// goList runs "go list" for the directories, and returns the listed packages that belong to this module.
func goList(dirs []string, flags ...string) ([]goPackage, error) {
	if len(dirs) == 0 {
		return nil, nil // Without arguments, "go list" would list the current directory.
	}
	args := append([]string{"list", "-json"}, flags...)
	for _, dir := range dirs {
		args = append(args, "./"+dir)
	}
	cmd := exec.Command("go", args...)
	cmd.Stderr = os.Stderr
	output, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var packages []goPackage
	decoder := json.NewDecoder(bytes.NewReader(output))
	for decoder.More() {
		var pkg goPackage
		if err := decoder.Decode(&pkg); err != nil {
			return nil, err
		}
		if !pkg.Module.Main {
			continue
		}
		pkg.Dir, err = filepath.Rel(pkg.Module.Dir, pkg.Dir)
		if err != nil {
			return nil, err
		}
		packages = append(packages, pkg)
	}
	return packages, nil
}
